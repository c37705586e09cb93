package settings

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/worker/admission"
)

// buildWith returns the settings of a program with defaults.
func buildWith(t *testing.T, defaults map[string]string, environ ...string) Values {
	t.Helper()
	p := declare("orderworker")
	p.Defaults = defaults

	all, err := Load(Input{Program: p, Environ: withEmulator(environ...), Flags: new(pflag.FlagSet)}, Everything)
	require.NoError(t, err)
	return all[0]
}

// plainProcessing returns the record of a worker with the built-in defaults.
func plainProcessing() *manifest.Processing {
	return &manifest.Processing{
		Admission:        manifest.AdmissionOf(admission.Config{}),
		LockDuration:     time.Minute,
		MaxDeliveryCount: 10,
		HandlerTimeout:   2 * time.Minute,
		MaxMessageBytes:  256 << 10,
		Store:            map[string]string{"WORKER_KEEP_BODIES": "false", "WORKER_READ_MARKERS": "false"},
	}
}

func TestInherit_KeepsEachCorrectedDefault(t *testing.T) {
	t.Parallel()

	for _, correction := range []string{
		"WORKER_CLOUDEVENT_DATA=true", "WORKER_ENVELOPE=masstransit", "WORKER_CONTENT=bytes",
		"WORKER_UNWRAP_STRINGS=true", "WORKER_BODY_MAX_BYTES=2000000", "WORKER_LEGACY_BODIES=reject",
		"WORKER_EMPTY_BODIES=allow", "WORKER_HASH_FORM=bytes", "WORKER_HASH_IGNORE=/a,/b", "WORKER_HASH_ONLY=/id",
		"SERVICEBUS_SESSIONS=true", "WORKER_LOCK_DURATION=30s", "WORKER_MAX_DELIVERY_COUNT=5",
		"WORKER_HANDLER_TIMEOUT=10m0s", "WORKER_STORE_TIMEOUT=3s", "WORKER_RETRY_DEFER=true",
		"WORKER_MESSAGE_MAX_BYTES=1000000", "WORKER_OUTGOING_IDS=uuid", "WORKER_KEEP_BODIES=true",
	} {
		variable, value, _ := strings.Cut(correction, "=")
		corrected := buildWith(t, map[string]string{variable: value})

		for _, origin := range []string{"", manifest.FromDefaults, manifest.FromConfig} {
			g := generationOf(corrected, plainProcessing(), map[string]string{manifest.OriginSetting: origin})
			v := inherit(t, corrected, g)

			require.Equal(t, corrected.from.texts(), v.from.texts(), correction)
			require.Len(t, v.Inheritance.Differences, 1, correction)
			require.Contains(t, v.Inheritance.Differences[0], "uses "+correction+", from its Program.Defaults")
		}
	}
}

func TestInherit_FollowsThePrecedence(t *testing.T) {
	t.Parallel()
	const variable = "WORKER_BODY_MAX_BYTES"
	const defaults, config = manifest.FromDefaults, manifest.FromConfig

	// The worker has 100. Release 7b9e69f5 records no origin.
	for name, tt := range map[string]struct {
		origin, deployed, declared, given string
		otherProgram                      bool
		want                              int
		says                              string
	}{
		"a flag":                    {origin: defaults, deployed: "100", given: "300", want: 300, says: "from a flag"},
		"a deployment":              {origin: defaults, deployed: "100", declared: "200", want: 100, says: "was given"},
		"a deployment of 7b9e69f5":  {deployed: "100", declared: "200", want: 100, says: "was given"},
		"a deployment alone":        {origin: defaults, deployed: "100", want: 100},
		"a Config":                  {origin: config, declared: "200", want: 100, says: "was given"},
		"a Config alone":            {origin: config, want: 100},
		"a Config of 7b9e69f5":      {want: 100},
		"a correction":              {origin: defaults, declared: "200", want: 200, says: "has 100"},
		"a correction of 7b9e69f5":  {declared: "200", want: 200, says: "has 100"},
		"the same default":          {origin: defaults, declared: "100", want: 100},
		"a deleted default":         {origin: defaults, want: 100, says: "this build does not have"},
		"another program's default": {origin: defaults, declared: "200", otherProgram: true, want: 100},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			command := buildWith(t, map[string]string{variable: tt.declared}, variable+"="+tt.given)
			p := plainProcessing()
			p.Admission.MaxBytes = 100
			g := generationOf(command, p, map[string]string{manifest.OriginSetting: tt.origin, variable: tt.deployed})
			if tt.otherProgram {
				g.Program = "billing"
			}

			v := inherit(t, command, g)

			require.Equal(t, tt.want, v.Worker.Admission.Body.MaxBytes)
			said := strings.Join(v.Inheritance.Differences, "\n")
			require.Contains(t, said, tt.says)
			require.Equal(t, tt.says == "", said == "", said)
		})
	}
}

func TestInherit_TakesTheHashSettingsFromOnePlace(t *testing.T) {
	t.Parallel()
	command := buildWith(t, map[string]string{"WORKER_HASH_ONLY": "/id"})
	p := plainProcessing()
	p.Admission.Ignore = []string{"/at"}

	corrected := inherit(t, command, generationOf(command, p, nil)).Worker.Admission
	require.Equal(t, []string{"/id"}, corrected.Only)
	require.Empty(t, corrected.Ignore)

	g := generationOf(command, p, map[string]string{"WORKER_HASH_IGNORE": "/at"})
	deployed := inherit(t, command, g).Worker.Admission
	require.Equal(t, []string{"/at"}, deployed.Ignore)
	require.Empty(t, deployed.Only)
}

func TestInherit_AddsTheWorkersDestinationsToCorrectedOnes(t *testing.T) {
	t.Parallel()
	command := buildWith(t, map[string]string{"WORKER_DESTINATIONS": "stock"})
	p := plainProcessing()
	p.Destinations = []string{"mail"}

	v := inherit(t, command, generationOf(command, p, nil))

	require.Equal(t, []string{"stock", "mail"}, v.Worker.Outbox.Destinations)
}
