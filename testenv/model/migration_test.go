package model_test

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

// A migration changes where inbox records are, in the middle of the traffic.
type migration string

const (
	noMigration  migration = ""
	newConsumer  migration = "consumer name"
	newPartition migration = "partition source"
	newKeySource migration = "key source"
	newComposite migration = "composite key"
	leaveDefault migration = "from the default partition"
	// These begin with the order as the key, which several messages share.
	orderToComposite migration = "finer composite key"
	orderToMessageID migration = "finer key source"
)

// settings are what only a migration may change.
type settings struct {
	layout       keyLayout
	consumer     string
	keyProperty  bool // the key is the order property instead of the MessageId
	keyComposite bool // the key is both
}

// orderOf returns the order property of a message. It differs from every MessageId.
func orderOf(key string) string {
	first, _, _ := strings.Cut(key, furtherShipment)
	return "order-" + first
}

func (s settings) admission() admission.Config {
	c := admission.Config{Partition: s.layout.source(), Consumer: s.consumer}
	if s.keyProperty {
		c.KeySource = admission.FromProperty("order")
	}
	if s.keyComposite {
		c.KeySource = admission.CompositeKey(admission.FromProperty("order"), admission.KeySource{})
	}

	return c
}

// movesClaims is true if a claim cannot be completed where it began.
func (m migration) movesClaims() bool { return m == newPartition || m == leaveDefault }

// hidesCopies is true if a record under a former key cannot tell a changed copy from a new message.
func (m migration) hidesCopies() bool { return m == newKeySource || m == newComposite }

func (d dice) chooseMigration(s *scenario) {
	s.migration = oneOf(d, newConsumer, newPartition)
	if s.migration == newPartition {
		s.layout = verbatimKey
	}
}

// focusOnMovedDoubt migrates while calls are in doubt. Most clients retry only after that.
func (d dice) focusOnMovedDoubt(s *scenario) {
	s.claims = true
	s.intervene = d.percent(50)
	s.requests = true
	s.patientClients = d.percent(80)
	s.quietDay = false
	s.recordsExpire = false
	d.chooseMigration(s)
	d.redraw(s)

	for _, m := range s.messages {
		if d.percent(50) {
			d.failCall(s, m.key)
		}
	}
}

// applyKeySourceMigration changes the key source instead of the consumer name in some scenarios.
// A record cannot show the new key, which is a property. So changed copies follow the migration.
func (d dice) applyKeySourceMigration(s *scenario) {
	if s.migration != newConsumer || !d.percent(50) {
		return
	}

	s.migration = oneOf(d, newKeySource, newComposite)
	for _, m := range s.messages[:3] {
		changed := *m
		changed.Amount++
		changed.at += bursts * burstEvery
		s.messages = append(s.messages, &changed)
	}
}

// warnsOfCopy reports whether an operator is warned that a dead letter may be a changed copy of a
// message from before the migration, and knows that it is one: no MessageId is used for two orders.
func (o operator) warnsOfCopy(letter servicebus.Snapshot) bool {
	if !o.migration.hidesCopies() {
		return false
	}

	item, err := o.reviewer.Find(o.t.Context(), letter.Sequence)
	require.NoError(o.t, err)

	return strings.Contains(item.Verdict.Meaning(), "changed copy")
}

// final returns the settings after any migration.
func (d deployment) final() settings {
	return settings{
		layout:       d.layout,
		keyProperty:  d.migration == newKeySource,
		keyComposite: d.migration == newComposite || d.migration == orderToComposite,
	}
}

// initial returns the settings before any migration.
func (d deployment) initial() settings {
	switch d.migration {
	case newConsumer:
		return settings{layout: d.layout, consumer: "former"}
	case newPartition:
		return settings{layout: misspelledKey}
	case leaveDefault:
		return settings{layout: defaultKey}
	case orderToComposite, orderToMessageID:
		return settings{layout: d.layout, keyProperty: true}
	}

	return settings{layout: d.layout}
}

// migrate follows the manual: it stops every replica, records the new settings and deploys them.
func (w *world) migrate() {
	w.stopFleet()
	time.Sleep(burstEvery) // late writes land
	w.account.Purge()

	w.fleetMu.Lock()
	w.settings = w.final()
	tool := w.newReplica()
	w.fleetMu.Unlock()

	w.note(opMigrated, 0, string(w.migration))
	if w.migration == newPartition {
		w.copyDocuments(w.initial())
	}

	for tool.recordMigration() != nil {
		require.Less(w.t, w.elapsed(), giveUp, "the migration keeps failing")
		time.Sleep(time.Second)
	}
	w.overlapUntil = time.Now().Add(w.overlap())

	w.startFleet()
}

func (r *replica) recordMigration() error {
	ctx := r.world.t.Context()
	if r.world.whole {
		return r.command(ctx, nil, "manifest", "migrate", "--execute", "--reason=model", "--actor="+author.Actor,
			"--overlap="+r.world.overlap().String())
	}

	store, err := r.openStore(ctx)
	if err != nil {
		return err
	}
	defer store.Close()

	return worker.MigrateManifest(ctx, r.config(), store, worker.Migration{Reason: "model", Overlap: r.world.overlap()})
}

// copyDocuments copies the handlers' documents to their new partitions, and leaves the records.
func (w *world) copyDocuments(from settings) {
	for _, stored := range w.account.Documents(database, container) {
		partition := slices.Index([]string{from.inHistory(0), from.inHistory(1)}, stored.Partition)
		shared := slices.Contains(accounts, stored.ID) || stored.ID == total || strings.HasPrefix(stored.ID, view)
		if partition < 0 || !shared {
			continue
		}

		var d map[string]any
		require.NoError(w.t, json.Unmarshal([]byte(stored.Body), &d))
		w.final().place(d, partition)
		require.NoError(w.t, w.account.Seed(database, container, string(encode(d))))
	}
}
