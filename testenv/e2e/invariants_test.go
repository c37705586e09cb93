package e2e_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/shop"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
)

// Injects realistic bugs to show that the final history check and audit detect them.
func TestInvariants_DetectInjectedBugs(t *testing.T) {
	tests := []struct {
		name string
		wrap func(worker.Store) worker.Store
		want string
	}{
		{
			name: "completes without writing",
			want: "without writing or reading document",
			wrap: withCommit(func(context.Context, worker.Store, worker.Commit) (worker.Outcome, error) {
				return worker.Outcome{Created: true}, nil
			}),
		},
		{
			name: "treats conflicts as duplicates",
			want: "although different content is stored",
			wrap: withCommit(func(ctx context.Context, s worker.Store, c worker.Commit) (worker.Outcome, error) {
				o, err := s.Commit(ctx, c)
				if o.Existing != nil {
					o.Existing.Attempt = c.Attempt
				}
				return o, err
			}),
		},
		{
			name: "treats duplicates as conflicts",
			want: "although it equals the stored content",
			wrap: withCommit(func(ctx context.Context, s worker.Store, c worker.Commit) (worker.Outcome, error) {
				o, err := s.Commit(ctx, c)
				if o.Existing != nil && o.Existing.Fingerprint != nil {
					o.Existing.Fingerprint.Hash = "0000"
				}
				return o, err
			}),
		},
		{
			name: "drops the order lines",
			want: "has 2 lines that do not match its 0 line documents",
			wrap: withCommit(func(ctx context.Context, s worker.Store, c worker.Commit) (worker.Outcome, error) {
				c.Documents = c.Documents[:1]
				return s.Commit(ctx, c)
			}),
		},
		{
			name: "writes lines under separate keys",
			want: "never sent",
			wrap: withCommit(func(ctx context.Context, s worker.Store, c worker.Commit) (worker.Outcome, error) {
				for _, d := range c.Documents[1:] {
					line := c
					line.Partition = "" // default to the line's ID
					line.DocumentID = c.DocumentID + "-" + d.Name
					line.Documents = []worker.Document{{Type: d.Type, Content: d.Content}}
					if _, err := s.Commit(ctx, line); err != nil {
						return worker.Outcome{}, err
					}
				}

				c.Documents = c.Documents[:1]
				return s.Commit(ctx, c)
			}),
		},
		{
			name: "dead-letters during a store outage",
			want: "dead-lettered for NeverStorable",
			wrap: withCommit(func(context.Context, worker.Store, worker.Commit) (worker.Outcome, error) {
				return worker.Outcome{}, &worker.UnstorableError{Reason: "NeverStorable", Detail: "the store is down"}
			}),
		},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, testenv.Options{}, func(w *env) {
				w.historyDir = t.TempDir()
				w.startWith(worker.HandlerFunc(shop.Order), tt.wrap)
				w.send(order("1", `{"amount":40}`), order("2", `{"lines":[{"sku":"a"},{"sku":"b"}]}`))
				w.waitDrained(time.Minute)
				w.send(order("1", `{"amount":40}`), order("1", `{"amount":41}`))
				w.waitDrained(time.Minute)
				require.ErrorContains(t, w.check(), tt.want)
				w.skipCheck = true
			})
		})
	}
}

// withCommit returns a decorator that replaces a store's Commit method.
func withCommit(
	commit func(context.Context, worker.Store, worker.Commit) (worker.Outcome, error),
) func(worker.Store) worker.Store {
	return func(s worker.Store) worker.Store { return &faultyStore{Store: s, commit: commit} }
}

type faultyStore struct {
	worker.Store
	commit func(context.Context, worker.Store, worker.Commit) (worker.Outcome, error)
}

func (l *faultyStore) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	return l.commit(ctx, l.Store, c)
}
