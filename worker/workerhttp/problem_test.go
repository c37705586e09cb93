package workerhttp

import (
	"errors"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

func TestProblem_EndsTheHandlersDetailBeforeItsOwn(t *testing.T) {
	t.Parallel()

	for detail, want := range map[string]string{
		"sold out":    `^sold out\. Part of`,
		"Sold out.\n": `^Sold out\. Part of`,
		"Sold out!":   `^Sold out! Part of`,
		"":            `^Part of`,
	} {
		err := errors.Join(Reject(http.StatusConflict, "SoldOut", detail), worker.ErrUncommittedCall)
		require.Regexp(t, want, problemOf(err).Detail)
	}
}
