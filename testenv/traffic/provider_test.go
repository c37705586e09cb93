package traffic

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// postCharge posts a charge and returns the status.
func postCharge(t *testing.T, p *Provider, key string, attempt int, previous bool, body string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://provider/", strings.NewReader(body))
	require.NoError(t, err)
	req.Header = http.Header{
		HeaderKey:      {key},
		HeaderAttempt:  {strconv.Itoa(attempt)},
		HeaderPrevious: {strconv.FormatBool(previous)},
	}
	resp, err := p.Do(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	return resp.StatusCode
}

func TestProvider_AuditFindsViolations(t *testing.T) {
	const order, key = `{"orderId":"1"}`, "1~part.charge"
	stored := map[string]string{"1": `{"id":"1","type":"order","order":` + order + `}`}
	for _, tt := range []struct {
		name string
		asks func(t *testing.T, p *Provider)
		want string
	}{
		{"one charge", func(t *testing.T, p *Provider) { postCharge(t, p, key, 1, false, order) }, ""},
		{"takeover with Previous", func(t *testing.T, p *Provider) {
			postCharge(t, p, key, 1, false, order)
			postCharge(t, p, key, 2, true, order)
			require.Equal(t, http.StatusConflict, postCharge(t, p, key, 1, false, order), "it was taken over")
		}, ""},
		{"takeover without Previous", func(t *testing.T, p *Provider) {
			postCharge(t, p, key, 1, false, order)
			postCharge(t, p, key, 2, false, order)
		}, "attempt 2 at 1~part.charge was not told"},
		{"repeated attempt", func(t *testing.T, p *Provider) {
			postCharge(t, p, key, 1, false, order)
			postCharge(t, p, key, 1, false, order)
		}, "charges twice"},
		{"different content", func(t *testing.T, p *Provider) {
			postCharge(t, p, key, 1, false, order)
			postCharge(t, p, key, 2, true, `{}`)
		}, "and again for map[]"},
		{"no charge", func(*testing.T, *Provider) {}, "1 is stored and was not charged"},
		{"charge differs from the order", func(t *testing.T, p *Provider) {
			postCharge(t, p, key, 1, false, `{}`)
		}, "was charged for map[]"},
		{"charge without an order", func(t *testing.T, p *Provider) {
			postCharge(t, p, key, 1, false, order)
			postCharge(t, p, "2~part.charge", 1, false, order)
		}, "2~part.charge was charged, and nothing is stored for it"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := NewProvider(1)
			p.Calm()
			tt.asks(t, p)
			_, violations := p.Audit(Run{Documents: stored})
			if tt.want == "" {
				require.Empty(t, violations)
			} else {
				require.Contains(t, strings.Join(violations, "\n"), tt.want)
			}
		})
	}
}

func TestProvider_OutageChargesNothing(t *testing.T) {
	p := NewProvider(1)
	p.Calm()
	p.SetAway(true)
	require.Equal(t, http.StatusServiceUnavailable, postCharge(t, p, "1~part.charge", 1, false, `{}`))
	require.Equal(t, 1, p.Refused())
	p.SetAway(false)
	require.Equal(t, http.StatusOK, postCharge(t, p, "1~part.charge", 1, false, `{}`))
}
