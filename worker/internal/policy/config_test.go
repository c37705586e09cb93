package policy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConfig_RestartsLeft(t *testing.T) {
	for name, tt := range map[string]struct {
		config   Config
		delivery uint32
		want     int
		few      bool
	}{
		"plenty":        {Config{MaxDeliveries: 10}, 4, 6, false},
		"half":          {Config{MaxDeliveries: 10}, 5, 5, true},
		"last":          {Config{MaxDeliveries: 10}, 10, 0, true},
		"wrong limit":   {Config{MaxDeliveries: 10}, 12, 0, true},
		"small limit":   {Config{MaxDeliveries: 2}, 1, 1, true},
		"unknown count": {Config{MaxDeliveries: 10}, 0, 10, false},
		"in a session":  {Config{MaxDeliveries: 10, Sessions: true}, 9, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			n, few := tt.config.RestartsLeft(tt.delivery)
			require.Equal(t, tt.want, n)
			require.Equal(t, tt.few, few)
		})
	}
}
