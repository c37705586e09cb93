package worker_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// A shuffled is the model of a JSON object whose members are in random order.
type shuffled struct {
	names  []string
	values map[string]any // a *shuffled, or JSON text
}

func newShuffled(r *rand.Rand, depth int, exact bool) *shuffled {
	s := &shuffled{values: map[string]any{}}
	for _, i := range r.Perm(6)[:2+r.IntN(4)] {
		name := []string{"kind", "$type", "Z", "a", "é", "_m"}[i]
		switch n := r.IntN(5); {
		case n < 2 && depth > 0:
			s.set(name, newShuffled(r, depth-1, exact))
		case n == 2 && depth > 0:
			s.set(name, "["+newShuffled(r, 0, exact).String()+"]")
		case n == 3 && exact:
			s.set(name, "9007199254740993")
		default:
			s.set(name, strconv.Itoa(n))
		}
	}

	return s
}

func (s *shuffled) set(name string, value any) {
	if s.values[name] == nil {
		s.names = append(s.names, name)
	}
	s.values[name] = value
}

func (s *shuffled) String() string {
	var members []string
	for _, name := range s.names {
		members = append(members, fmt.Sprintf("%q:%v", name, s.values[name]))
	}
	return "{" + strings.Join(members, ",") + "}"
}

// edit sets an old or new member at a random depth, and returns its path.
func (s *shuffled) edit(r *rand.Rand, value any) []string {
	name := s.names[r.IntN(len(s.names))]
	inner, nested := s.values[name].(*shuffled)
	switch {
	case nested && r.IntN(4) > 0:
		return append([]string{name}, inner.edit(r, value)...)
	case nested || r.IntN(2) == 0:
		name = "B" + strconv.Itoa(len(s.names))
	}

	s.set(name, value)
	return []string{name}
}

// savingAt returns a handler that sets a member through Load and Save.
func savingAt(id string, path []string, value any) worker.HandlerFunc {
	return saving(id, func(document *map[string]any) {
		at := *document
		for _, name := range path[:len(path)-1] {
			at = at[name].(map[string]any)
		}
		at[path[len(path)-1]] = value
	})
}

// replacing returns a handler that writes back what it reads.
func replacing(id string) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		state, err := m.Read(ctx, id)
		return worker.Apply(worker.Replace(id, state.Content, state.ETag)), err
	}
}

// requireOrder checks a document as Read and Query return it. The store's members must follow the
// first ones that the handler wrote.
func (b *bank) requireOrder(s worker.Store, id string, want *shuffled) {
	b.Helper()

	state, err := s.Read(b.Context(), "p", id)
	require.NoError(b, err)
	found, err := s.(worker.QueryStore).Query(b.Context(), "p", "c.id = @1", []any{id})
	require.NoError(b, err)
	require.Len(b, found.Documents, 1)

	added := strings.NewReplacer(`,"id":"`+id+`"`, "", `,"pk":"p"`, "", `,"ttl":3600`, "")
	require.Equal(b, want.String(), added.Replace(string(state.Content)))
	require.Equal(b, want.String(), added.Replace(string(found.Documents[0].Content)))
}

func TestChanges_KeepOrderOfRandomMembers(t *testing.T) {
	t.Parallel()

	onBothStores(t, func(b *bank, s worker.Store) {
		for seed := range uint64(12) {
			r := rand.New(rand.NewPCG(seed, 0))
			id := fmt.Sprint("seed-", seed)
			model := newShuffled(r, 3, true)

			b.commitTo(s, id, returning(worker.Apply(worker.Insert(id, []byte(model.String()))), nil))
			b.requireOrder(s, id, model)

			for _, step := range r.Perm(5) {
				var h worker.HandlerFunc
				switch step {
				case 0, 1:
					h = savingAt(id, model.edit(r, "7"), 7)
				case 2:
					value := newShuffled(r, 1, false)
					text := json.RawMessage(value.String())
					path := "/" + strings.Join(model.edit(r, value), "/")
					h = returning(worker.Apply(worker.Patch(id, worker.Set(path, text))), nil)
				case 3:
					h = replacing(id)
				default:
					model = newShuffled(r, 3, true)
					change := worker.Upsert(id, []byte(model.String()))
					change.TTL = time.Hour
					h = returning(worker.Apply(change), nil)
				}

				b.commitTo(s, fmt.Sprint(id, "-", step), h)
				b.requireOrder(s, id, model)
			}
		}
	})
}

func TestGroupCommit_KeepsOrderOfMembers(t *testing.T) {
	t.Parallel()

	withGroups(t, func(b *bank) {
		model := newShuffled(rand.New(rand.NewPCG(1, 0)), 3, true)
		model.set("n", "0")
		b.write(worker.Upsert("a", []byte(model.String())))

		b.queued(adding(1), replacing("a"), adding(2))
		require.Equal(b, []int{3}, b.groupSizes())

		model.set("n", "3")
		b.requireOrder(b.open(), "a", model)
	})
}

func TestCreate_PutsTypeFirstAndKeepsOrderOfContent(t *testing.T) {
	t.Parallel()

	const content = `{"kind":"card","brand":{"z":9007199254740993,"a":1}}`

	onBothStores(t, func(b *bank, s worker.Store) {
		b.commitTo(s, "1", returning(worker.Create(worker.Document{Type: "card", Content: []byte(content)}), nil))

		state, err := s.Read(b.Context(), "p", "1")
		require.NoError(b, err)
		require.Regexp(b, `^\{"type":"card",`, string(state.Content))
		require.Contains(b, string(state.Content), content)
	})
}

func TestSave_PutsFilledKeysLast(t *testing.T) {
	t.Parallel()

	type card struct {
		ID   string `json:"id"`
		PK   string `json:"pk"`
		Kind string `json:"kind"`
	}

	withBank(t, func(b *bank) {
		s := b.open()
		b.commitTo(s, "1", saving("a", func(c *card) { c.Kind = "visa" }))

		state, err := s.Read(b.Context(), "p", "a")
		require.NoError(b, err)
		require.Regexp(b, `^\{"kind":"visa","id":"a","pk":"p"\}$`, string(state.Content))
	})
}

func TestDecoding_NamesFieldWithoutData(t *testing.T) {
	t.Parallel()

	type order struct{ Lines []struct{ Due time.Time } }
	const text = `{"Lines":[{},{"Due":"2077-03-01T10:00:00"}]}`

	onBothStores(t, func(b *bank, s worker.Store) {
		b.commitTo(s, "seed", returning(worker.Apply(worker.Upsert("a", []byte(text))), nil))

		typed, err := worker.NewPipeline(b.config, s,
			worker.Typed(func(context.Context, worker.Message, order) (worker.Effects, error) {
				return worker.Ignore("Decoded"), nil
			}))
		require.NoError(b, err)

		rejected := typed.Process(b.Context(), bankMessage("1", text))
		loaded := b.processIn(s, "2", saving("a", func(*order) {}))
		queried := b.processIn(s, "3", querying[order]("true"))

		for _, r := range []worker.Result{rejected, loaded, queried} {
			require.Contains(b, r.Detail, `field "Lines[1].Due" must be time.Time (an RFC 3339 string`)
			require.NotContains(b, r.Detail, "2077")
		}

		// A deployment or a repair can make a stored document readable, but never a body.
		require.Equal(b, reason.InvalidBody, rejected.Reason)
		require.Equal(b, worker.CauseHandlerError, loaded.Cause)
		require.Equal(b, worker.CauseHandlerError, queried.Cause)
	})
}
