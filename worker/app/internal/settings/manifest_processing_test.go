package settings

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

// generationOf returns a generation of the operator's own program, with settings besides p.
func generationOf(operator Values, p *manifest.Processing, settings map[string]string) manifest.Generation {
	g := manifest.Generation{Source: "orders", Claims: true, Settings: settings}
	g.Identity = manifest.IdentityOf(operator.Worker.Program, admission.Config{})
	if p != nil {
		g.Settings = manifest.WithSetting(settings, manifest.ProcessingSetting, p.String())
	}
	return g
}

func operatorWith(t *testing.T, settings ...string) Values {
	t.Helper()
	operator, err := loadOne(t, append([]string{namespaceEnv, endpointEnv}, settings...))
	require.NoError(t, err)
	return operator
}

func inherit(t *testing.T, operator Values, history ...manifest.Generation) Values {
	t.Helper()
	inherited, err := operator.Inherit(history)
	require.NoError(t, err)
	return inherited
}

func TestInherit_UsesEveryRecordedSetting(t *testing.T) {
	t.Parallel()
	operator := operatorWith(t)

	var p manifest.Processing
	inherited := func() []any {
		g := generationOf(operator, &p, nil)
		v := inherit(t, operator, g)

		g.Partition = "func:store"
		levels := inherit(t, operator, g).Worker.Admission.Partition.Levels()
		return []any{v.Worker, v.Store.(*Cosmos).KeepBodies, levels}
	}

	var visit func(v reflect.Value)
	visit = func(v reflect.Value) {
		for field, value := range v.Fields() {
			p = manifest.Processing{ClaimLease: time.Minute}
			before := inherited()

			switch value.Kind() {
			case reflect.Struct:
				visit(value)
				continue
			case reflect.Bool:
				value.SetBool(true)
			case reflect.String:
				value.SetString("other")
			case reflect.Slice:
				value.Set(reflect.ValueOf([]string{"other"}))
			case reflect.Map:
				value.Set(reflect.ValueOf(map[string]string{"WORKER_KEEP_BODIES": "true"}))
			default:
				value.SetInt(2)
			}

			require.NotEqual(t, before, inherited(), "no command inherits %s", field.Name)
		}
	}
	visit(reflect.ValueOf(&p).Elem())
}

func TestInherit_GivenSettingsOverrideRecordedOnes(t *testing.T) {
	t.Parallel()
	operator := operatorWith(t, "WORKER_BODY_MAX_BYTES=100", "WORKER_HASH_ONLY=/id")
	p := manifest.Processing{Admission: manifest.Admission{MaxBytes: 5, Ignore: []string{"/at"}, AllowEmpty: true}}

	a := inherit(t, operator, generationOf(operator, &p, nil)).Worker.Admission

	require.Equal(t, admission.BodyOptions{MaxBytes: 100, AllowEmpty: true}, a.Body)
	require.Equal(t, []string{"/id"}, a.Only)
	require.Empty(t, a.Ignore)
}

func TestInherit_ReportsGivenSettingsOnlyIfTheyDiffer(t *testing.T) {
	t.Parallel()
	p := manifest.Processing{Admission: manifest.AdmissionOf(admission.Config{CloudEventData: true})}

	for given, want := range map[string]bool{
		"WORKER_CLOUDEVENT_DATA=false": true,
		"WORKER_CLOUDEVENT_DATA=true":  false,
		"WORKER_HASH_FORM=bytes":       true,
		"WORKER_HASH_FORM=json":        false,
	} {
		operator := operatorWith(t, given)
		v := inherit(t, operator, generationOf(operator, &p, nil))
		require.Equal(t, want, len(v.Inheritance.Differences) > 0, given)
	}
}

func TestInherit_AfterAGenerationOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	unwrap := map[string]string{"WORKER_UNWRAP_STRINGS": "true"}

	for name, tt := range map[string]struct {
		before, after          map[string]string
		wantUnwrap, wantWarned bool
	}{
		"a setting in code is kept":     {wantUnwrap: true, wantWarned: true},
		"an unchanged variable is kept": {before: unwrap, after: unwrap, wantUnwrap: true},
		"a removed variable is reset":   {before: unwrap},
		"a changed variable counts":     {after: map[string]string{"WORKER_UNWRAP_STRINGS": "false"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			operator := operatorWith(t)
			p := manifest.Processing{Admission: manifest.AdmissionOf(admission.Config{UnwrapJSONString: true})}

			v := inherit(t, operator, generationOf(operator, &p, tt.before), generationOf(operator, nil, tt.after))

			require.Equal(t, tt.wantUnwrap, v.Worker.Admission.UnwrapJSONString)
			require.Equal(t, Inheritance{Outdated: tt.wantWarned}, v.Inheritance)
		})
	}
}

func TestInherit_LeavesDoubtToTheOperatorWithoutTheReconciler(t *testing.T) {
	t.Parallel()
	operator := operatorWith(t)
	p := manifest.Processing{ClaimLease: time.Minute, Reconciler: true}

	claim := inherit(t, operator, generationOf(operator, &p, nil)).Worker.Claim

	require.Equal(t, worker.ClaimConfig{Lease: time.Minute, OnExpired: worker.Intervene}, claim)
}

func TestInherit_TakesTheMoreCarefulClaimPolicy(t *testing.T) {
	t.Parallel()
	safest := worker.AtMostOnce().OnExpired

	for _, tt := range []struct {
		recorded  manifest.Processing
		own, want worker.ClaimPolicy
	}{
		{manifest.Processing{}, worker.TakeOver, worker.TakeOver},
		{manifest.Processing{}, worker.Intervene, worker.Intervene},
		{manifest.Processing{}, safest, safest},
		{manifest.Processing{Intervene: true}, worker.TakeOver, worker.Intervene},
		{manifest.Processing{Intervene: true}, safest, safest},
		{manifest.Processing{AtMostOnce: true}, worker.TakeOver, safest},
		{manifest.Processing{AtMostOnce: true}, worker.Intervene, safest},
	} {
		claim := worker.ClaimConfig{OnExpired: tt.own}
		record{Processing: tt.recorded}.applyClaim(&claim)
		require.Equal(t, tt.want, claim.OnExpired, "%+v", tt)
	}
}

func TestInherit_ReportsSettingsOfALaterRelease(t *testing.T) {
	t.Parallel()
	operator := operatorWith(t)
	later := map[string]string{manifest.ProcessingSetting: `{"admission":{"decrypt":true}}`}

	v := inherit(t, operator, generationOf(operator, nil, later))

	require.Contains(t, v.Inheritance.Missing, "settings that this release does not know")
}
