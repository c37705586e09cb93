package servicebus

import (
	"cmp"
	"strings"
	"time"

	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

// Status is an entity's status, named as in Azure.
type Status int

// Entity statuses.
const (
	Active Status = iota
	Disabled
	SendDisabled
	ReceiveDisabled
)

const deadLetterSuffix = "/$DeadLetterQueue"

// A kind is an entity type.
type kind int

const (
	kindQueue kind = iota
	kindTopic
	kindSubscription
)

func (k kind) String() string { return [...]string{"Queue", "Topic", "Subscription"}[k] }

// An entity is a queue, subscription or topic, with one store for messages and one for dead
// letters. A scheduled message waits in the entity to which it was sent. When it is due, a queue
// makes it available, while a topic copies it to its subscriptions and keeps nothing.
type entity struct {
	*namespace
	broker *Broker
	kind   kind
	cfg    Queue // cfg.Name is the entity path

	// accessed is the time of the last attach. details holds the raw settings written by an
	// administration client, by name.
	created, updated, accessed time.Time
	details                    map[string]string

	status     Status
	rights     Rights
	main, dead store
	sequence   int64
	bytes      int64
	locks      map[amqp.UUID]*message
	duplicates duplicates

	topic         *entity   // subscriptions only
	rules         rules     // subscriptions only
	subscriptions []*entity // topics only, in creation order
}

func newEntity(b *Broker, k kind, cfg Queue) *entity {
	e := &entity{
		namespace: b.namespace, broker: b, kind: k, cfg: cfg, rights: Manage, locks: map[amqp.UUID]*message{},
		duplicates: duplicates{window: cfg.DuplicateDetectionHistoryTimeWindow, seen: map[string]time.Time{}},
	}
	e.cfg.MaxMessageSize = cmp.Or(cfg.MaxMessageSize, b.opts.MaxMessageSize)
	e.created = time.Now()
	e.updated = e.created
	e.main = newStore(e, cfg.Name, false)
	e.dead = newStore(e, cfg.Name+deadLetterSuffix, true)
	return e
}

func normalizePath(path string) string { return strings.ToLower(strings.Trim(path, "/")) }
