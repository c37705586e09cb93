package jsonmatch_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/jsonmatch"
)

func TestMatches_ComparesWantedMembers(t *testing.T) {
	for _, tt := range []struct {
		got, want string
		matches   bool
	}{
		{`{"a":1,"b":2}`, `{"b": 2.0}`, true},
		{`{"a":1}`, `{}`, true},
		{`{"a":1}`, `{"a":2}`, false},
		{`{"a":1}`, `{"b":null}`, false},
		{`{"a":{"b":1,"c":2}}`, `{"a":{"b":1}}`, false},
		{`{"a":1}`, `null`, false},
		{`{"a":1}`, `{"a":1`, false},
		{`{"a":1}`, ``, false},
		{`[1,2]`, `[1, 2]`, true},
		{`[1,2]`, `{}`, false},
		{`text`, `text`, true},
	} {
		require.Equal(t, tt.matches, jsonmatch.Matches(tt.got, tt.want), "got %s, want %s", tt.got, tt.want)
	}
}
