package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestConflicts_ExpireAndStayBounded(t *testing.T) {
	c, now := newConflicts(), time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	require.Equal(t, 1, c.count("a", now))
	require.Equal(t, 2, c.count("a", now.Add(59*time.Minute)))
	require.Equal(t, 1, c.count("a", now.Add(3*time.Hour)))

	for i := range 3 * maxConflicts {
		c.count(fmt.Sprint(i), now.Add(4*time.Hour+time.Duration(i)))
	}
	require.LessOrEqual(t, len(c.runs), maxConflicts)
}
