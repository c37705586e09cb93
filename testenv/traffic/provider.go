package traffic

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"sync"
)

// The headers of a charge: its idempotency key, the claim attempt, and whether the consumer knows
// that an earlier attempt may have charged.
const (
	HeaderKey      = "Idempotency-Key"
	HeaderAttempt  = "Attempt"
	HeaderPrevious = "Previous"
)

// ChargePart is the part name in a charge's idempotency key.
const ChargePart = "charge"

// A Provider is a fake payment service. It charges once per idempotency key, loses requests and
// responses at random, and can have an outage. It is safe for concurrent use.
type Provider struct {
	mu         sync.Mutex
	rng        *rand.Rand
	down       bool
	charges    map[string]*charge
	refused    int
	violations []string
}

// A charge is the state of one idempotency key.
type charge struct {
	body    any // nil until charged
	attempt int // the highest seen
}

// NewProvider returns a provider with seeded faults.
func NewProvider(seed uint64) *Provider {
	return &Provider{rng: rand.New(rand.NewPCG(seed, 0xca4d)), charges: map[string]*charge{}}
}

// SetAway starts or ends an outage, during which every request gets a 503.
func (p *Provider) SetAway(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
}

// Calm ends any outage and turns random faults off.
func (p *Provider) Calm() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = false
	p.rng = nil
}

// Refused returns the number of 503 responses.
func (p *Provider) Refused() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.refused
}

// ServeHTTP implements [http.Handler]. A POST charges; a GET asks whether a key was charged.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	resp, err := p.Do(r)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer resp.Body.Close()
	w.WriteHeader(resp.StatusCode)
}

// Do serves a request in process, in place of an HTTP client.
func (p *Provider) Do(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err // the caller has died
	}
	attempt, _ := strconv.Atoi(r.Header.Get(HeaderAttempt))
	status, lost := p.respond(r.Method, r.Header.Get(HeaderKey), attempt, r.Header.Get(HeaderPrevious) == "true",
		parse(string(body)))
	if lost {
		return nil, errors.New("connection reset")
	}
	return &http.Response{StatusCode: status, Body: http.NoBody}, nil
}

// respond handles a request. It returns the status and whether the response is lost.
func (p *Provider) respond(method, key string, attempt int, previous bool, body any) (status int, lost bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	known := p.charges[key]
	switch {
	case p.down || p.fails(0.03):
		p.refused++
		return http.StatusServiceUnavailable, false
	case p.fails(0.03):
		return 0, true
	case method == http.MethodGet && (known == nil || known.body == nil):
		return http.StatusNotFound, false
	case method == http.MethodGet:
		return http.StatusOK, false
	case known == nil:
		known = &charge{}
		p.charges[key] = known
	}

	if attempt < known.attempt {
		return http.StatusConflict, false // another attempt has taken over
	}

	p.charge(key, known, attempt, previous, body)
	return http.StatusOK, p.fails(0.1)
}

// charge charges a key, unless it was charged before.
func (p *Provider) charge(key string, known *charge, attempt int, previous bool, body any) {
	switch {
	case known.body == nil:
		known.body = body
	case !reflect.DeepEqual(known.body, body):
		p.report("%s was charged for %v and again for %v", key, known.body, body)
	case attempt > known.attempt && !previous:
		p.report("attempt %d at %s was not told that attempt %d may have charged", attempt, key, known.attempt)
	case attempt == known.attempt:
		p.report("attempt %d at %s charges twice", attempt, key)
	}
	known.attempt = attempt
}

func (p *Provider) report(format string, args ...any) {
	p.violations = append(p.violations, fmt.Sprintf(format, args...))
}

func (p *Provider) fails(probability float64) bool {
	return p.rng != nil && p.rng.Float64() < probability
}

// Audit checks that exactly the stored orders were charged, once each and with the stored content.
// It returns the number of keys and the violations.
func (p *Provider) Audit(r Run) (checked int, violations []string) {
	p.mu.Lock()
	defer p.mu.Unlock()

	violations = slices.Clone(p.violations)
	orders, err := storedOrders(r.orderDocuments())
	if err != nil {
		violations = append(violations, err.Error())
	}

	for id, o := range orders {
		switch known := p.charges[id+partMark+ChargePart]; {
		case known == nil || known.body == nil:
			violations = append(violations, id+" is stored and was not charged")
		case !reflect.DeepEqual(known.body, parse(o.Body)):
			violations = append(
				violations,
				fmt.Sprintf("%s is stored as %s and was charged for %v", id, o.Body, known.body),
			)
		}
	}

	for key, known := range p.charges {
		id, _ := Guard(key)
		if _, ok := orders[id]; !ok && known.body != nil {
			violations = append(violations, key+" was charged, and nothing is stored for it")
		}
	}

	slices.Sort(violations)
	return len(p.charges), violations
}
