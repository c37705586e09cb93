// Package jsonmatch compares a body or document with what a test wants.
package jsonmatch

import (
	"encoding/json"
	"reflect"
)

// Matches reports whether got has the top-level members of the JSON object want. Other JSON values
// must be equal, and other texts identical.
func Matches(got, want string) bool {
	var gotValue, wantValue any
	if json.Unmarshal([]byte(got), &gotValue) != nil || json.Unmarshal([]byte(want), &wantValue) != nil {
		return got == want
	}

	gotMembers, gotObject := gotValue.(map[string]any)
	wantMembers, wantObject := wantValue.(map[string]any)
	if !gotObject || !wantObject {
		return reflect.DeepEqual(gotValue, wantValue)
	}

	for name, value := range wantMembers {
		if member, ok := gotMembers[name]; !ok || !reflect.DeepEqual(member, value) {
			return false
		}
	}
	return true
}
