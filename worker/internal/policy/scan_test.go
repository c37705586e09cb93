package policy

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestScans_Pause(t *testing.T) {
	t.Parallel()

	for scans, want := range map[Scans]time.Duration{
		{Expected: true}: 0,
		{Expected: true, Count: 9, Took: time.Second}: 32 * time.Second,
		{Expected: true, Count: 1, Adopted: 100}:      time.Minute,
		{Expected: true, Count: 1, Took: time.Hour}:   10 * time.Minute,
		{}:                                 10 * time.Second,
		{Count: 1}:                         40 * time.Second,
		{Count: 1000}:                      time.Hour,
		{Count: 1, Took: 30 * time.Minute}: 10 * time.Hour,
	} {
		assert.Equal(t, want, scans.Pause(), "%+v", scans)
	}
}
