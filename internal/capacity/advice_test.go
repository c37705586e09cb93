package capacity_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/capacity"
)

func TestAdvice_NamesNextSteps(t *testing.T) {
	for name, tt := range map[string]struct {
		change   func(*capacity.Load)
		wantText []string
		never    []string
	}{
		"serverless is too small": {func(l *capacity.Load) { l.Rate, l.Documents = 300, 5 },
			[]string{"(5,000 RU/s) is too small", "COSMOS_CAPACITY=autoscale", "COSMOS_MAX_THROUGHPUT=8000"}, nil},
		"all fits": {
			func(l *capacity.Load) { l.Rate = 100 },
			[]string{
				"are enough.",
				"ORDERWORKER_MAX_REPLICAS to 1 or more, and ORDERWORKER_MESSAGES_PER_REPLICA to 250 or less",
			}, []string{"queue is not", "WORKER_CONCURRENCY", "accounts", "WORKER_PARTITION"},
		},
		"several namespaces": {
			nil,
			[]string{
				"2 queues in 2 namespaces, with up to 2 replicas per queue",
				"--tier premium: 1 messaging unit in 1 namespace", "WORKER_CONCURRENCY up to 25",
			}, []string{"are enough."},
		},
		"CPU-bound": {
			func(l *capacity.Load) { l.CPU = 2 * time.Millisecond }, []string{"more than 5 slots gain nothing"},
			[]string{"WORKER_CONCURRENCY"},
		},
		"several containers": {
			func(l *capacity.Load) { l.Tier, l.Documents = capacity.Premium, 100; l.Rate = 4000 },
			[]string{"2 containers in separate accounts"}, []string{"are enough.", "--tier"},
		},
		"key that is too hot": {func(l *capacity.Load) {
			l.Rate = 4000
			l.Tier = capacity.Premium
			l.Hottest = 0.9
			l.Keep = time.Second
		}, []string{"too hot at any throughput"}, []string{"are enough.", "20 GB"}},
		"key that is too large": {
			func(l *capacity.Load) { l.Rate, l.Hottest = 100, 0.5 }, []string{"exceeds the 20 GB limit"},
			[]string{"are enough.", "too hot"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			text := strings.Join(capacity.PlanFor(load(tt.change)).Advice(), "\n")
			for _, s := range tt.wantText {
				require.Contains(t, text, s)
			}
			for _, s := range tt.never {
				require.NotContains(t, text, s)
			}
		})
	}
}
