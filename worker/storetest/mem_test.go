package storetest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/storetest"
)

func TestMem_Contract(t *testing.T) {
	storetest.Run(t, func(*testing.T) worker.Store { return storetest.NewMem() }, storetest.Options{
		Bubble:       true,
		TTL:          true,
		Changes:      true,
		Transactions: true,
		Predicates:   true,
		ClaimFlags:   true,
		NestedSteps:  true,
		Remove:       func(s worker.Store, id string) { s.(*storetest.Mem).Remove(id) },
	})
}

// unbounded imitates a store without transaction limits.
type unbounded struct{ *storetest.Mem }

func (u unbounded) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	if len(c.Documents) > 50 {
		return worker.Outcome{Created: true, Calls: 1}, nil
	}
	return u.Mem.Commit(ctx, c)
}

func TestUnbounded_Contract(t *testing.T) {
	open := func(*testing.T) worker.Store { return unbounded{storetest.NewMem()} }
	storetest.Run(t, open, storetest.Options{Bubble: true, Unbounded: true})
}

// released imitates a store written for release 0114cc5, which has no claim flags and ignores the
// TTL of a patch.
type released struct{ storetest.Store }

func (r released) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	c.Changes = slices.Clone(c.Changes)
	for i, change := range c.Changes {
		if change.Kind == worker.ChangePatch {
			c.Changes[i].TTL = 0
		}
	}
	return r.Store.Commit(ctx, c)
}

func (r released) Claim(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	c.Claim = new(*c.Claim)
	c.Claim.DeadLettered = false
	c.Claim.OnceOnly = false
	c.Steps = slices.Clone(c.Steps)
	for i := range c.Steps {
		c.Steps[i].Within = ""
	}
	return r.Store.Claim(ctx, c)
}

func TestReleasedStore_Contract(t *testing.T) {
	open := func(*testing.T) worker.Store { return released{storetest.NewMem()} }
	storetest.Run(t, open, storetest.Options{Bubble: true, TTL: true, Changes: true, Transactions: true})
}

func TestFaulty_Contract(t *testing.T) {
	open := func(*testing.T) worker.Store { return storetest.NewFaulty(storetest.NewMem()) }
	storetest.Run(t, open, storetest.Options{Changes: true, Transactions: true, Predicates: true})
}

func TestMem_ExternalWrites(t *testing.T) {
	m := storetest.NewMem()
	order := worker.Commit{Key: identity.Text("7"), DocumentID: "7", Attempt: "a", Documents: []worker.Document{
		{Type: "order", Content: []byte(`{}`)}, {Name: "line-1", Type: "line", Content: []byte(`{}`)},
	}}
	line := identity.PartDocumentID("7", "line-1")
	m.Plant(line, worker.Record{})
	o, err := m.Commit(t.Context(), order)
	require.NoError(t, err)
	require.Equal(t, "line-1", o.Blocking)
	require.Nil(t, o.Existing)
	require.Equal(t, 1, m.Len(), "only the orphaned part exists")

	m.Remove(line)
	o, err = m.Commit(t.Context(), order)
	require.NoError(t, err)
	require.True(t, o.Created)
	m.Remove(line)
	r, err := m.Find(t.Context(), "", "7")
	require.NoError(t, err)
	require.Equal(t, []string{"line-1"}, r.MissingParts)
}

func TestMem_EnforcesServiceLimits(t *testing.T) {
	deep := strings.Repeat(`{"a":`, 128) + "1" + strings.Repeat("}", 128)
	for name, d := range map[string]worker.Document{
		"reserved type":        {Type: "request", Content: []byte(`{}`)},
		"type named id":        {Type: "id", Content: []byte(`{}`)},
		"invalid JSON":         {Type: "order", Content: []byte(`{"x":}`)},
		"duplicate member":     {Type: "order", Content: []byte(`{"x":1,"x":2}`)},
		"float64 overflow":     {Type: "order", Content: []byte(`{"x":1e999}`)},
		"nested too deeply":    {Type: "order", Content: []byte(deep)},
		"invalid UTF-8":        {Type: "order", Content: []byte("{\"a\":\"\xff\"}")},
		"named first document": {Name: "a", Type: "order", Content: []byte(`{}`)},
		"fractional TTL":       {Type: "order", Content: []byte(`{}`), TTL: time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			m := storetest.NewMem()
			_, err := m.Commit(
				t.Context(),
				worker.Commit{Key: identity.Text("7"), DocumentID: "7", Documents: []worker.Document{d}},
			)
			require.ErrorAs(t, err, new(*worker.UnstorableError))
			require.Zero(t, m.Len())
		})
	}
}

func TestMem_Documents(t *testing.T) {
	m := storetest.NewMem()
	documents := []worker.Document{
		{Type: "payment", Content: []byte(`{"amount":40}`)},
		{Name: "debit", Type: "ledgerEntry", Content: []byte(`{"amount":-40}`)},
		{Name: "credit", Type: "ledgerEntry", Content: []byte(`{"amount":40}`)},
	}
	_, err := m.Commit(t.Context(), worker.Commit{Key: identity.Text("7"), DocumentID: "7", Documents: documents})
	require.NoError(t, err)
	require.Equal(t, documents, m.Documents("7"))
	m.Remove(identity.PartDocumentID("7", "debit"))
	require.Equal(t, []worker.Document{documents[0], documents[2]}, m.Documents("7"))
	require.Nil(t, m.Documents("8"))
}

func TestMem_ReportsUnsupportedSyntax(t *testing.T) {
	const predicate = "udf.even(c.n)"

	m := storetest.NewMem()
	m.Put("p", "e", []byte(`{"n":1}`))
	_, err := m.Commit(t.Context(), worker.Commit{Key: identity.Text("7"), DocumentID: "7", Partition: "p",
		Changes: []worker.Change{worker.Patch("e", worker.Set("/n", 2)).Where(predicate)}})
	require.ErrorContains(t, err, "storetest.Mem cannot evaluate")

	_, err = m.Query(t.Context(), "p", predicate, nil)
	require.ErrorContains(t, err, "storetest.Mem cannot evaluate")

	state, err := m.Read(t.Context(), "p", "e")
	require.NoError(t, err)
	require.JSONEq(t, `{"n":1}`, string(state.Content))
}

func TestMem_LimitsQueryResults(t *testing.T) {
	m := storetest.NewMem()
	for i := range 1001 {
		m.Put("p", fmt.Sprint(i), []byte(`{}`))
	}

	result, err := m.Query(t.Context(), "p", "c.id != '0'", nil)
	require.NoError(t, err)
	require.Len(t, result.Documents, 1000)

	_, err = m.Query(t.Context(), "p", "true", nil)
	require.ErrorContains(t, err, "more than 1000 documents")
}

func TestMem_Patch(t *testing.T) {
	const numbers = `"n":12345678901234567890,"p":1.10}`
	replace := worker.PatchOperation{Kind: worker.PatchReplace, Path: "/a", Value: 2}

	for name, tt := range map[string]struct {
		operation    worker.PatchOperation
		before, want string // want is empty if the patch fails
	}{
		"set a member":               {worker.Set("/a", 2), `{"a":1}`, `{"a":2}`},
		"set a new member":           {worker.Set("/b/c", 2), `{"b":{}}`, `{"b":{"c":2}}`},
		"set an escaped name":        {worker.Set("/a~1b~0", 2), `{}`, `{"a/b~":2}`},
		"set without a parent":       {worker.Set("/b/c", 2), `{}`, ``},
		"set an element":             {worker.Set("/l/1", 9), `{"l":[1,2,3]}`, `{"l":[1,9,3]}`},
		"add inserts an element":     {worker.Add("/l/1", 9), `{"l":[1,2,3]}`, `{"l":[1,9,2,3]}`},
		"add appends an element":     {worker.Add("/l/-", 9), `{"l":[1,2,3]}`, `{"l":[1,2,3,9]}`},
		"add at the length":          {worker.Add("/l/0", 9), `{"l":[]}`, `{"l":[9]}`},
		"add beyond the end":         {worker.Add("/l/7", 9), `{"l":[1,2,3]}`, ``},
		"add a member":               {worker.Add("/a", "x"), `{}`, `{"a":"x"}`},
		"remove a member":            {worker.Remove("/a"), `{"a":1,"b":1}`, `{"b":1}`},
		"remove an element":          {worker.Remove("/l/0"), `{"l":[1,2,3]}`, `{"l":[2,3]}`},
		"remove a missing member":    {worker.Remove("/a"), `{}`, ``},
		"replace a member":           {replace, `{"a":1}`, `{"a":2}`},
		"replace a missing member":   {replace, `{}`, ``},
		"increment":                  {worker.Increment("/a", 2), `{"a":40}`, `{"a":42}`},
		"increment a missing member": {worker.Increment("/a", 2), `{}`, `{"a":2}`},
		"increment a string":         {worker.Increment("/a", 2), `{"a":"40"}`, ``},
		"untouched numbers":          {worker.Set("/a", 2), `{"a":1,` + numbers, `{"a":2,` + numbers},
	} {
		t.Run(name, func(t *testing.T) {
			m := storetest.NewMem()
			m.Put("p", "e", []byte(tt.before))
			_, err := m.Commit(
				t.Context(),
				worker.Commit{
					Key:        identity.Text("7"),
					DocumentID: "7",
					Partition:  "p",
					Changes:    []worker.Change{worker.Patch("e", tt.operation)},
				},
			)
			state, readErr := m.Read(t.Context(), "p", "e")
			require.NoError(t, readErr)
			if tt.want == "" {
				require.Error(t, err)
				require.Equal(t, tt.before, string(state.Content))
				return
			}
			require.NoError(t, err)
			require.Equal(t, tt.want, string(state.Content))
		})
	}
}

func TestFaulty_Applied(t *testing.T) {
	for _, applied := range []bool{false, true} {
		m := storetest.NewMem()
		f := storetest.NewFaulty(m)
		lost := errors.New("response lost")
		f.OnCommit(func(n int, _ worker.Commit) *storetest.Fault {
			if n > 1 {
				return nil
			}
			return &storetest.Fault{Err: lost, Applied: applied}
		})

		c := worker.Commit{
			Key:        identity.Text("7"),
			DocumentID: "7",
			Attempt:    "a",
			Documents:  []worker.Document{{Type: "order", Content: []byte(`{}`)}},
		}
		_, err := f.Commit(t.Context(), c)
		require.ErrorIs(t, err, lost)
		require.Equal(t, applied, m.Len() == 1)
		o, err := f.Commit(t.Context(), c)
		require.NoError(t, err)
		require.Equal(t, applied, o.Existing != nil)
	}
}

func TestMem_CopiesContent(t *testing.T) {
	m := storetest.NewMem()
	content := []byte(`{"n":1}`)
	m.Put("p", "e", content)
	content[5] = '9'
	state, err := m.Read(t.Context(), "p", "e")
	require.NoError(t, err)
	state.Content[5] = '8'
	state, err = m.Read(t.Context(), "p", "e")
	require.NoError(t, err)
	require.Equal(t, `{"n":1}`, string(state.Content))
}

func TestMem_RejectsPathOfTwentyDigits(t *testing.T) {
	m := storetest.NewMem()
	m.Put("p", "e", []byte(`{"m":{}}`))

	_, err := m.Commit(t.Context(), worker.Commit{Key: identity.Text("7"), DocumentID: "7", Partition: "p",
		Changes: []worker.Change{worker.Patch("e", worker.Set("/m/12345678901234567890", 1))}})
	require.ErrorContains(t, err, "more than 19 digits")
}
