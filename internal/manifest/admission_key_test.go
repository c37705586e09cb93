package manifest_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/worker/admission"
)

func TestIdentity_TellsACompositeKeyFromANameWithAComma(t *testing.T) {
	body, property, composite := admission.FromBody, admission.FromProperty, admission.CompositeKey

	for stored, c := range map[string]struct {
		key       admission.KeySource
		readsBody bool
	}{
		"body:/a,b":                      {body("/a,b"), true},
		"body:/a,body:/b":                {body("/a,body:/b"), true},
		"property:a,body:/b":             {property("a,body:/b"), false},
		"verbatim:body:/a,body:/b":       {composite(body("/a"), body("/b")), true},
		"verbatim:property:a,body:/b":    {composite(property("a"), body("/b")), true},
		"verbatim:property:a,message-id": {composite(property("a"), admission.KeySource{}), false},
		"message-id,body:/b":             {composite(admission.KeySource{}, body("/b")), true},
	} {
		i := manifest.IdentityOf("p", admission.Config{KeySource: c.key, Envelope: admission.MassTransit})
		require.Equal(t, stored, i.Key)
		require.Equal(t, c.readsBody, i.Envelope != "", stored)

		restored, err := i.Apply(admission.Config{}, nil)
		require.NoError(t, err)
		require.Equal(t, c.key, restored.KeySource)
	}
}
