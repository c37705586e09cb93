package workertest_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/workertest"
)

func TestWork_AppliesChangesOnce(t *testing.T) {
	count := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		d, err := worker.Load[struct{ Count int }](ctx, m, "counter")
		if err != nil {
			return worker.Effects{}, err
		}

		d.Value.Count++
		return worker.Apply(d.Save()), nil
	})

	for _, paths := range [][]string{{"/pk"}, {"/a", "/b"}} {
		env := workertest.Start(t, func(o *testenv.Options) {
			o.ContainerSpec = &cosmosdb.ContainerSpec{ID: "counters", PartitionKey: paths}
		})

		var c worker.Config
		if len(paths) > 1 {
			c.Admission.Partition = admission.MustParsePartitionSource("string:body:/a,string:body:/b")
		}
		env.Work(c, count)

		for range 2 {
			env.Send("m1", `{"a":"x","b":"y"}`)
			env.WaitUntilSettled(20 * time.Second)
		}

		d, _ := env.Services.Account.Document(env.Services.Database, "counters", "counter")
		require.Contains(t, d.Body, `"Count":1`)
		require.Empty(t, env.DeadLetters())
	}
}

func TestWork_ChangesContainerPartitionedOnID(t *testing.T) {
	count := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		d, err := worker.Load[struct{ Count int }](ctx, m, m.Partition)
		if err != nil {
			return worker.Effects{}, err
		}

		d.Value.Count++
		return worker.Apply(d.Save()).WithoutRecord(), nil
	})

	synctest.Test(t, func(t *testing.T) {
		env := workertest.Start(t, func(o *testenv.Options) { o.PartitionKey = "/id" })

		var c worker.Config
		c.Admission.Partition = admission.MustParsePartitionSource("body:/counter")
		env.Work(c, count)

		for _, id := range []string{"m1", "m2", "m1"} {
			env.Send(id, `{"counter":"visits"}`)
			env.WaitUntilSettled(time.Minute)
		}

		d, _ := env.Services.Account.Document(env.Services.Database, env.Services.Container, "visits")
		require.Contains(t, d.Body, `"Count":2`)
		require.Empty(t, env.DeadLetters())
	})
}
