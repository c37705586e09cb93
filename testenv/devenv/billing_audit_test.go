package devenv

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/traffic"
)

// soundLedger has two invoices, a duplicate, a conflict, a poison message and a repeated event.
func soundLedger() ledger {
	first, second := billingOrder{"1", "ada", 40}, billingOrder{"2", "ada", 2}
	invoices := []invoice{{1, first}, {2, second}}
	return ledger{
		sent: map[int64]traffic.Message{
			1: first.message(traffic.New),
			2: first.message(traffic.Again),
			3: billingOrder{"2", "grace", 2}.message(traffic.New),
			4: second.message(traffic.Conflicting),
			5: billingOrder{"3", "ada", -1}.message(traffic.Poison),
		},
		poison:   map[string]string{"3": "InvalidOrder"},
		dead:     map[int64]string{3: "ContentConflict", 5: "InvalidOrder"},
		events:   []invoiced{{"e1", invoices[0]}, {"e2", invoices[1]}, {"e1", invoices[0]}},
		invoices: invoices,
		balances: map[string]int64{"ada": 42},
		records:  []string{"1", "2"},
	}
}

func TestAudit_DetectsTampering(t *testing.T) {
	t.Parallel()
	require.NoError(t, soundLedger().audit().Err())

	add := func(o billingOrder) func(*ledger) {
		return func(l *ledger) { l.invoices = append(l.invoices, invoice{3, o}) }
	}
	for want, tamper := range map[string]func(*ledger){
		"order 2 has 0 invoices":          func(l *ledger) { l.invoices = l.invoices[:1] },
		"order 1 has 2 invoices":          add(billingOrder{"1", "ada", 40}),
		"Cents:-1}} matches no valid":     add(billingOrder{"3", "ada", -1}),
		"Cents:41}} matches no valid":     func(l *ledger) { l.invoices[0].Cents++ },
		`reason "", expected "Content`:    func(l *ledger) { delete(l.dead, 3) },
		`reason "", expected "Invalid`:    func(l *ledger) { delete(l.dead, 5) },
		`reason "Timeout", expected ""`:   func(l *ledger) { l.dead[2] = "Timeout" },
		`reason "", expected ""`:          func(l *ledger) { l.dead[2] = "" },
		`reason "NotJSON", expected "Inv`: func(l *ledger) { l.dead[5] = "NotJSON" },
		"ada has a balance of 40":         func(l *ledger) { l.balances["ada"] = 40 },
		"ada has a balance of 0":          func(l *ledger) { delete(l.balances, "ada") },
		"grace has a balance of 2":        func(l *ledger) { l.balances["grace"] = 2 },
		"an inbox record of 3 has no":     func(l *ledger) { l.records = append(l.records, "3") },
		"2 has an invoice but no inbox":   func(l *ledger) { l.records = l.records[:1] },
		"(2) has the MessageIds []":       func(l *ledger) { l.events = l.events[:1] },
		`has the MessageIds ["e1" "e3"]`:  func(l *ledger) { l.events[2].messageID = "e3" },
		"1 and 2 share the MessageId e1":  func(l *ledger) { l.events[1].messageID = "e1" },
		"event e1 announces {Number:7":    func(l *ledger) { l.events[2].Number = 7 },
		"are still on the queue":          func(l *ledger) { l.queued = 1 },
		"the outbox has 1 rows":           func(l *ledger) { l.outbox = 1 },
	} {
		l := soundLedger()
		tamper(&l)
		require.ErrorContains(t, l.audit().Err(), want)
	}
}

func TestBillingStream_IsSeededAndStaysWithinCredit(t *testing.T) {
	t.Parallel()
	a, b := newBillingStream(7), newBillingStream(7)
	kinds := map[traffic.Kind]bool{}
	owed := map[string]int64{}
	for range 3000 {
		require.Equal(t, a.Next(), b.Next())
	}
	for range 100_000 {
		m := a.Next()
		kinds[m.Kind] = true
		if m.Kind == traffic.New {
			owed[m.Entity] += maxCents
		}
	}

	require.Len(t, kinds, 5)
	for customer, cents := range owed {
		require.LessOrEqual(t, cents, int64(creditLimit), customer)
	}
}
