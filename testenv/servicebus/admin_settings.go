package servicebus

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A description is the content of an Atom entry: its settings, in document order.
type description struct {
	XMLName  xml.Name
	Elements []element `xml:",any"`
}

// An element is a setting, or a part of one.
type element struct {
	XMLName  xml.Name
	Type     string    `xml:"http://www.w3.org/2001/XMLSchema-instance type,attr"`
	Elements []element `xml:",any"`
	Inner    string    `xml:",innerxml"`
	Text     string    `xml:",chardata"`
}

// child returns the first element with the given name, or nil.
func child(list []element, name string) *element {
	i := slices.IndexFunc(list, func(e element) bool { return e.XMLName.Local == name })
	if i < 0 {
		return nil
	}
	return &list[i]
}

func childText(list []element, name string) string {
	if e := child(list, name); e != nil {
		return e.Text
	}
	return ""
}

// A settingsReader parses entity settings and collects validation problems.
type settingsReader struct {
	broker   *Broker
	d        description
	existing *entity // nil when creating an entity
	problems []string
}

// maxTimeSpan is .NET's TimeSpan.MaxValue, which clients send for an unlimited duration.
const maxTimeSpan = "P10675199DT2H48M5.4775807S"

// maxFiniteDays is the threshold above which a duration is treated as unlimited.
const maxFiniteDays = 36_500

// settings returns q overridden by the settings in the description.
func (r *settingsReader) settings(q Queue) Queue {
	r.duration("LockDuration", &q.LockDuration)
	r.duration("DefaultMessageTimeToLive", &q.DefaultMessageTimeToLive)
	r.duration("DuplicateDetectionHistoryTimeWindow", &q.DuplicateDetectionHistoryTimeWindow)
	r.flag("DeadLetteringOnMessageExpiration", &q.DeadLetteringOnMessageExpiration)
	r.flag("RequiresDuplicateDetection", &q.RequiresDuplicateDetection)
	r.flag("RequiresSession", &q.RequiresSession)
	r.number("MaxDeliveryCount", func(n int) { q.MaxDeliveryCount = n })
	r.number("MaxSizeInMegabytes", func(n int) { q.MaxSize = int64(n) << 20 })
	r.number("MaxMessageSizeInKilobytes", func(n int) { q.MaxMessageSize = n << 10 })
	q.ForwardTo, _ = r.text("ForwardTo")
	q.ForwardDeadLetteredMessagesTo, _ = r.text("ForwardDeadLetteredMessagesTo")
	r.partitions(&q)
	r.problems = append(r.problems, q.forwardProblems(func(path string) bool {
		e := r.broker.namespace.entities[path]
		return e != nil && e.kind != kindSubscription
	})...)
	return q
}

// partitionCount is the number of partitions in a partitioned Azure entity. Each has the requested
// size.
const partitionCount = 16

// partitions reads EnablePartitioning. The emulator still uses a single store, so its ordering is
// stronger than Azure's.
func (r *settingsReader) partitions(q *Queue) {
	on := false
	r.flag("EnablePartitioning", &on)
	switch {
	case r.existing == nil && on:
		q.MaxSize *= partitionCount
	case r.existing != nil && on != (r.existing.details["EnablePartitioning"] == "true"):
		r.errorf("Partitioning cannot be changed for %s. ", r.existing.kind)
	}
}

func (r *settingsReader) errorf(format string, args ...any) {
	r.problems = append(r.problems, fmt.Sprintf(format, args...))
}

func (r *settingsReader) text(name string) (string, bool) {
	s := strings.TrimSpace(childText(r.d.Elements, name))
	return s, s != ""
}

func (r *settingsReader) duration(name string, dst *time.Duration) {
	s, ok := r.text(name)
	if !ok {
		return
	}

	days, _, _ := strings.Cut(strings.TrimPrefix(s, "P"), "D")
	if n, err := strconv.Atoi(days); err == nil && n > maxFiniteDays {
		*dst = Forever
		return
	}

	d, err := parseDuration(s)
	if err != nil {
		r.errorf("%s: %v", name, err)
		return
	}

	*dst = d
}

func (r *settingsReader) flag(name string, dst *bool) {
	s, ok := r.text(name)
	if !ok {
		return
	}
	b, err := strconv.ParseBool(s)
	if err != nil {
		r.errorf("%s: %q is neither true nor false", name, s)
		return
	}
	*dst = b
}

func (r *settingsReader) number(name string, set func(int)) {
	s, ok := r.text(name)
	if !ok {
		return
	}
	n, err := strconv.Atoi(s)
	if err != nil {
		r.errorf("%s: %q is not an integer", name, s)
		return
	}
	set(n)
}

// status returns the status in the description, or fallback if there is none.
func (r *settingsReader) status(fallback Status) Status {
	s, ok := r.text("Status")
	if !ok {
		return fallback
	}
	i := slices.Index(statusNames, s)
	if i < 0 {
		r.errorf("Status: %q is not one of %s", s, strings.Join(statusNames, ", "))
		return fallback
	}
	return Status(i)
}

// statusNames is indexed by [Status].
var statusNames = []string{"Active", "Disabled", "SendDisabled", "ReceiveDisabled"}

// details returns the raw settings, so that later reads can echo them verbatim.
func (r *settingsReader) details() map[string]string {
	all := map[string]string{}
	for _, e := range r.d.Elements {
		if e.Inner != "" {
			all[e.XMLName.Local] = e.Inner
		}
	}
	delete(all, "DefaultRuleDescription")
	return all
}

// defaultRule returns a new subscription's initial rule, if the description has one.
func (r *settingsReader) defaultRule() []Rule {
	e := child(r.d.Elements, "DefaultRuleDescription")
	if e == nil {
		return nil
	}
	rule, err := readRule(e.Elements, defaultRule)
	if err != nil {
		r.errorf("DefaultRuleDescription: %v", err)
	}
	return []Rule{rule}
}
