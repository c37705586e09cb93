package postgres_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/postgres"
)

type recorder struct {
	postgres.TB
	ending string
}

func (r *recorder) Skipf(format string, args ...any) {
	r.ending = "skip: " + fmt.Sprintf(format, args...)
}
func (r *recorder) Fatalf(format string, args ...any) {
	r.ending = "fail: " + fmt.Sprintf(format, args...)
}

func TestRequire_SkipsOnlyWhatIsUnavailable(t *testing.T) {
	for _, c := range []struct {
		required string
		err      error
		want     string
	}{
		{"1", nil, ""},
		{"", postgres.ErrUnavailable, "skip: not available"},
		{"0", postgres.ErrUnavailable, "skip: not available"},
		{"1", postgres.ErrUnavailable, "fail: POSTGRES_REQUIRED is set: not available"},
		{"", errors.New("disk full"), "fail: disk full"},
	} {
		t.Setenv("POSTGRES_REQUIRED", c.required)
		r := &recorder{TB: t}
		postgres.Require(r, c.err)
		require.Equal(t, c.want, r.ending)
	}
}
