package servicebus

import "time"

// maxSubscriptions is the official emulator's limit on subscriptions per topic.
const maxSubscriptions = 50

func (p *configReader) topic(o object) Topic {
	p.known(o, "Name", "Properties", "Subscriptions")
	props := p.properties(o, "DefaultMessageTimeToLive", "DuplicateDetectionHistoryTimeWindow",
		"RequiresDuplicateDetection")
	t := Topic{
		Name:                                p.name(o),
		DefaultMessageTimeToLive:            p.timeToLive(props),
		DuplicateDetectionHistoryTimeWindow: p.window(props),
		RequiresDuplicateDetection:          p.flag(props, "RequiresDuplicateDetection"),
	}
	list := p.objects(o, "Subscriptions")
	if len(list) > maxSubscriptions {
		p.warning(o.at("Subscriptions"), "has %d subscriptions; the official emulator allows %d",
			len(list), maxSubscriptions)
	}

	seen := map[string]bool{}
	for _, so := range list {
		s := p.subscription(so)
		p.unique(seen, so, s.Name)
		t.Subscriptions = append(t.Subscriptions, s)
	}

	return t
}

func (p *configReader) subscription(o object) Subscription {
	p.known(o, "Name", "Properties", "Rules")
	props := p.properties(o, "DeadLetteringOnMessageExpiration", "DefaultMessageTimeToLive",
		"ForwardDeadLetteredMessagesTo", "ForwardTo", "LockDuration", "MaxDeliveryCount", "RequiresSession")
	s := Subscription{Queue: p.receivable(props)}
	s.Name = p.text(o, "Name")
	if !subscriptionName.MatchString(s.Name) {
		p.errorf(o.at("Name"), "%q: %s", s.Name, subscriptionNameRule)
	}

	for _, r := range p.objects(o, "Rules") {
		s.Rules = append(s.Rules, p.rule(r))
	}

	_, problems := newRules(s.Rules, time.Time{})
	for _, f := range problems {
		p.errorf(o.at("Rules"), "%s", f)
	}

	return s
}
