package servicebus

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Config describes the namespace.
type Config struct {
	// Namespace is the namespace name. Defaults to "sbemulatorns", the only name that the official
	// emulator accepts.
	Namespace string
	Queues    []Queue
	Topics    []Topic
}

// Queue describes a queue. Zero-valued fields use their defaults.
type Queue struct {
	Name string
	// LockDuration is how long a delivery stays locked. Defaults to 1 minute; at most 5 minutes.
	LockDuration time.Duration
	// MaxDeliveryCount is the number of deliveries after which a message is dead-lettered. Defaults
	// to 10.
	MaxDeliveryCount int
	// DefaultMessageTimeToLive is both the default and the maximum time to live of a message.
	// Defaults to 1 hour.
	DefaultMessageTimeToLive time.Duration
	// DeadLetteringOnMessageExpiration dead-letters expired messages instead of dropping them.
	DeadLetteringOnMessageExpiration bool
	// RequiresSession delivers messages only to the receiver that holds their session lock, and
	// rejects messages without a session ID.
	RequiresSession bool
	// RequiresDuplicateDetection drops a message whose MessageId was seen within
	// DuplicateDetectionHistoryTimeWindow.
	RequiresDuplicateDetection bool
	// DuplicateDetectionHistoryTimeWindow is how long a MessageId is remembered. Defaults to 10
	// minutes; at most 7 days.
	DuplicateDetectionHistoryTimeWindow time.Duration
	// MaxSize limits the total size of the queue's messages in bytes, including dead letters.
	// Defaults to 1 GiB.
	MaxSize int64
	// MaxMessageSize limits a message or a batch, in bytes. Defaults to [Options.MaxMessageSize].
	MaxMessageSize int
	// ForwardTo and ForwardDeadLetteredMessagesTo name the queue or topic to which messages and
	// dead letters are auto-forwarded, for at most four hops. If the target rejects a message,
	// forwarding is retried every ten seconds.
	ForwardTo, ForwardDeadLetteredMessagesTo string
}

// Topic describes a topic. Zero-valued fields use the same defaults as [Queue].
type Topic struct {
	Name string
	// DefaultMessageTimeToLive caps the time to live in every subscription. A subscription may set
	// a lower limit.
	DefaultMessageTimeToLive time.Duration
	// RequiresDuplicateDetection drops a message whose MessageId was seen within
	// DuplicateDetectionHistoryTimeWindow, before any subscription gets a copy.
	RequiresDuplicateDetection          bool
	DuplicateDetectionHistoryTimeWindow time.Duration
	// MaxSize limits the total size of the messages in all subscriptions, in bytes.
	MaxSize       int64
	Subscriptions []Subscription
}

// settings returns the topic's entity settings.
func (t Topic) settings() Queue {
	return Queue{
		Name:                                t.Name,
		DefaultMessageTimeToLive:            t.DefaultMessageTimeToLive,
		RequiresDuplicateDetection:          t.RequiresDuplicateDetection,
		DuplicateDetectionHistoryTimeWindow: t.DuplicateDetectionHistoryTimeWindow,
		MaxSize:                             t.MaxSize,
	}.withDefaults()
}

// Subscription describes a topic subscription. [Broker] methods address it as
// "topic/Subscriptions/name". Duplicate detection and MaxSize are configured on the topic.
type Subscription struct {
	Queue
	// Rules select the messages to receive. Defaults to one rule, "$Default", that matches all
	// messages.
	Rules []Rule
}

// problems describes each invalid setting and rule.
func (s Subscription) problems() []string {
	all := s.Queue.problems()
	if s.RequiresDuplicateDetection {
		all = append(all, "RequiresDuplicateDetection must be set on the topic")
	}
	_, ruleProblems := newRules(s.Rules, time.Time{})
	return append(all, ruleProblems...)
}

const subscriptionsInfix = "/Subscriptions/"

// Forever is an unlimited DefaultMessageTimeToLive.
const Forever = time.Duration(1<<63 - 1)

const (
	maxLockDuration    = 5 * time.Minute
	maxDuplicateWindow = 7 * 24 * time.Hour
)

func (c Config) withDefaults() Config {
	c.Namespace = cmp.Or(c.Namespace, "sbemulatorns")
	c.Queues = slices.Clone(c.Queues)
	for i, q := range c.Queues {
		c.Queues[i] = q.withDefaults()
	}

	c.Topics = slices.Clone(c.Topics)
	for i := range c.Topics {
		t := &c.Topics[i]
		t.Subscriptions = slices.Clone(t.Subscriptions)
		for j := range t.Subscriptions {
			t.Subscriptions[j].Queue = t.Subscriptions[j].withDefaults()
		}
	}

	return c
}

func (q Queue) withDefaults() Queue {
	q.LockDuration = cmp.Or(q.LockDuration, time.Minute)
	q.MaxDeliveryCount = cmp.Or(q.MaxDeliveryCount, 10)
	q.DefaultMessageTimeToLive = cmp.Or(q.DefaultMessageTimeToLive, time.Hour)
	q.DuplicateDetectionHistoryTimeWindow = cmp.Or(q.DuplicateDetectionHistoryTimeWindow, 10*time.Minute)
	q.MaxSize = cmp.Or(q.MaxSize, 1<<30)
	return q
}

const (
	nameRule             = `a queue or topic name must have 1 to 260 characters, none of \?#@*$, and no outer slashes`
	subscriptionNameRule = "a subscription name must have 1 to 50 letters, digits, dots, hyphens and underscores"
)

func validName(s string) bool {
	return s != "" && len(s) <= 260 && !strings.ContainsAny(s, `\?#@*$`) && strings.Trim(s, "/") == s
}

var subscriptionName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,50}$`)

// validate checks the entities against Azure's limits and reports every problem.
func (c Config) validate() error {
	seen := names{}
	var errs []error
	known := c.targets()
	for i, q := range c.Queues {
		errs = append(
			errs,
			errorsAt(fmt.Sprintf("queue %d %q", i, q.Name),
				slices.Concat(seen.check(q.Name), q.problems(), q.forwardProblems(known)))...)
	}

	for i, t := range c.Topics {
		at := fmt.Sprintf("topic %d %q", i, t.Name)
		errs = append(errs, errorsAt(at, append(seen.check(t.Name), t.settings().problems()...))...)
		own := names{}
		for j, s := range t.Subscriptions {
			errs = append(
				errs,
				errorsAt(fmt.Sprintf("%s, subscription %d %q", at, j, s.Name),
					slices.Concat(own.checkSubscription(s.Name), s.problems(), s.forwardProblems(known)))...)
		}
	}

	return errors.Join(errs...)
}

// targets returns a function that reports whether a path names a queue or topic.
func (c Config) targets() func(path string) bool {
	paths := map[string]bool{}
	for _, q := range c.Queues {
		paths[normalizePath(q.Name)] = true
	}
	for _, t := range c.Topics {
		paths[normalizePath(t.Name)] = true
	}
	return func(path string) bool { return paths[path] }
}

// errorsAt converts problems to errors prefixed with a location.
func errorsAt(at string, problems []string) []error {
	errs := make([]error, len(problems))
	for i, f := range problems {
		errs[i] = fmt.Errorf("%s: %s", at, f)
	}
	return errs
}

// names is the set of names in use, in lower case.
type names map[string]bool

// check validates and reserves a queue or topic name.
func (n names) check(name string) []string {
	if !validName(name) {
		return []string{nameRule}
	}
	return n.reserve(name)
}

func (n names) checkSubscription(name string) []string {
	if !subscriptionName.MatchString(name) {
		return []string{subscriptionNameRule}
	}
	return n.reserve(name)
}

func (n names) reserve(name string) []string {
	if n[strings.ToLower(name)] {
		return []string{"duplicate name (names are case-insensitive)"}
	}
	n[strings.ToLower(name)] = true
	return nil
}

// problems describes each setting that Azure does not allow.
func (q Queue) problems() []string {
	var all []string
	check := func(ok bool, format string, args ...any) {
		if !ok {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}

	check(q.LockDuration >= 0 && q.LockDuration <= maxLockDuration, "LockDuration %v must be at most %v",
		q.LockDuration, maxLockDuration)
	check(q.MaxDeliveryCount >= 1 && q.MaxDeliveryCount <= 2000, "MaxDeliveryCount %d must be between 1 and 2000",
		q.MaxDeliveryCount)
	check(q.DefaultMessageTimeToLive >= time.Millisecond, "DefaultMessageTimeToLive %v must be at least 1ms",
		q.DefaultMessageTimeToLive)
	w := q.DuplicateDetectionHistoryTimeWindow
	check(w >= time.Second && w <= maxDuplicateWindow,
		"DuplicateDetectionHistoryTimeWindow %v must be between 1s and %v",
		w, maxDuplicateWindow)
	check(q.MaxSize >= 1, "MaxSize %d must be positive", q.MaxSize)
	check(q.MaxMessageSize == 0 || q.MaxMessageSize >= 1024 && q.MaxMessageSize <= 100<<20,
		"MaxMessageSize %d must be between 1 KiB and 100 MiB",
		q.MaxMessageSize)
	return all
}
