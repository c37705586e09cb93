package devenv

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"

	"github.com/orderworker/orderworker/testenv/traffic"
)

// creditLimit is the billing example's, in cents.
const creditLimit = 1_000_000

// A billingOrder is the body of a message to the billing example.
type billingOrder struct {
	OrderID    string `json:"orderId"`
	CustomerID string `json:"customerId"`
	Cents      int64  `json:"cents"`
}

// message returns o with its order ID as the MessageId.
func (o billingOrder) message(kind traffic.Kind) traffic.Message {
	body, _ := json.Marshal(o) // strings and numbers always encode
	return traffic.Message{ID: o.OrderID, Body: body, Kind: kind, Type: traffic.TypeOrder, Entity: o.CustomerID}
}

// poisonOrders are body formats, given an order ID and a customer, with their dead-letter reasons.
var poisonOrders = []struct{ format, reason string }{
	{`{"orderId":%q,"customerId":%q,"cents":`, "NotJSON"},
	{`{"orderId":%q,"buyer":%q,"cents":5}`, "MissingPartition"},
	{`{"orderId":%q,"customerId":%q,"cents":"five"}`, "InvalidBody"},
	{`{"orderId":%q,"customerId":%q,"cents":-5}`, "InvalidOrder"},
	{`{"orderId":%q,"customerId":%q,"cents":1000001}`, "OverCreditLimit"},
	// The server rejects NUL only in the invoice, so the balance must be rolled back.
	{`{"orderId":"%s\u0000","customerId":%q,"cents":5}`, "NeverStorable"},
}

// refusedOrders is the number of poisonOrders, from the first, that never reach the handler.
const refusedOrders = 2

// A billingStream generates orders for the billing example. It is not safe for concurrent use.
type billingStream struct {
	rng    *rand.Rand
	made   int
	recent []billingOrder
	// poison holds the expected dead-letter reasons, by MessageId.
	poison map[string]string
	// poisonKinds is the number of poisonOrders, from the first, that Poison chooses from.
	poisonKinds int
}

func newBillingStream(seed uint64) *billingStream {
	return &billingStream{
		rng:         rand.New(rand.NewPCG(seed, 0xb111)),
		poison:      map[string]string{},
		poisonKinds: len(poisonOrders),
	}
}

// Next returns a new order, a copy of a recent one, a conflict with one, or poison.
func (s *billingStream) Next() traffic.Message {
	const window = 20 // small, so that copies race

	draw := s.rng.IntN(100)
	if draw < 3 {
		return s.Poison()
	}
	if draw >= 35 || len(s.recent) == 0 {
		o := billingOrder{OrderID: s.nextID(), CustomerID: s.customer(), Cents: 1 + s.rng.Int64N(maxCents)}
		s.recent = append(s.recent[max(0, len(s.recent)-window+1):], o)
		return o.message(traffic.New)
	}

	o := s.recent[s.rng.IntN(len(s.recent))]
	switch {
	case draw < 6:
		o.Cents = 1 + o.Cents%maxCents
		return o.message(traffic.Conflicting)
	case draw < 9: // the partition's lock does not order these two
		o.CustomerID += "-other"
		return o.message(traffic.Conflicting)
	case draw < 15:
		m := o.message(traffic.Reordered)
		m.Body = fmt.Appendf(nil, `{ "cents": %d, "customerId": %q, "orderId": %q }`, o.Cents, o.CustomerID, o.OrderID)
		return m
	}
	return o.message(traffic.Again)
}

// Poison returns a message that must be dead-lettered.
func (s *billingStream) Poison() traffic.Message { return s.poisonOf(s.rng.IntN(s.poisonKinds)) }

func (s *billingStream) poisonOf(kind int) traffic.Message {
	p := poisonOrders[kind]
	id, customer := s.nextID(), s.customer()
	s.poison[id] = p.reason

	body := fmt.Appendf(nil, p.format, id, customer)
	return traffic.Message{ID: id, Body: body, Kind: traffic.Poison, Type: traffic.TypeOrder, Entity: customer}
}

func (s *billingStream) nextID() string {
	s.made++
	return fmt.Sprint("order-", s.made)
}

const maxCents = 100

// customer returns one of three customers half of the time. Customers are replaced before any of
// them can reach the credit limit, so the outcome of an order does not depend on the others.
func (s *billingStream) customer() string {
	generation := s.made / (creditLimit / maxCents)
	if s.rng.IntN(2) == 0 {
		return fmt.Sprintf("hot-%d-%d", generation, s.rng.IntN(3))
	}
	return fmt.Sprintf("customer-%d-%d", generation, s.rng.IntN(200))
}
