package servicebus

import "time"

// build creates the entities in c.
func (b *Broker) build(c Config) {
	for _, q := range c.Queues {
		b.addLocked(newEntity(b, kindQueue, q))
	}
	for _, t := range c.Topics {
		topic := newEntity(b, kindTopic, t.settings())
		b.addLocked(topic)
		for _, s := range t.Subscriptions {
			b.addLocked(newSubscription(topic, s))
		}
	}
}

// newSubscription creates a subscription without adding it to its topic.
func newSubscription(topic *entity, s Subscription) *entity {
	cfg := s.Queue
	cfg.Name = topic.cfg.Name + subscriptionsInfix + s.Name
	cfg.MaxSize = topic.cfg.MaxSize
	e := newEntity(topic.broker, kindSubscription, cfg)
	e.topic = topic
	e.accessed = e.created                     // Azure counts creation as an access
	e.rules, _ = newRules(s.Rules, time.Now()) // validated by the caller
	return e
}

// addLocked registers an entity with the namespace and its topic.
func (b *Broker) addLocked(e *entity) {
	b.namespace.entities[normalizePath(e.cfg.Name)] = e
	if e.topic != nil {
		e.topic.subscriptions = append(e.topic.subscriptions, e)
	}
}
