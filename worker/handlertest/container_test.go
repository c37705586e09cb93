package handlertest_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/handlertest"
)

func TestNew_OpensContainerPartitionedOnID(t *testing.T) {
	open := worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		return worker.Apply(worker.Insert(m.Partition, m.Body)).WithoutRecord(), nil
	})

	var c worker.Config
	c.Admission.Partition = admission.MustParsePartitionSource("body:/account")
	s := handlertest.New(t, c, open, func(o *testenv.Options) { o.PartitionKey = "/id" })

	require.Equal(t, worker.Created, s.When("m1", `{"account":"a"}`).Judgement)
	require.Equal(t, worker.Duplicate, s.When("m1", `{"account":"a"}`).Judgement)
}
