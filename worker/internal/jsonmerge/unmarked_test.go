package jsonmerge

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type (
	bareItem struct {
		SKU   string     `json:"sku"`
		Size  bareSize   `json:"size,omitzero"`
		Parts []bareItem `json:"parts,omitempty"`
	}
	bareSize   struct{ Width int }
	markedItem struct {
		Mark
		Size  bareSize   `json:"size"`
		Parts []bareItem `json:"parts"`
	}
	markedSize struct {
		Mark
		Width int
	}
	sizedItem struct{ Size markedSize }

	// A codedItem has its own JSON methods.
	codedItem       bareItem
	markedCodedItem struct {
		Mark
		codedItem
	}
)

func (c *codedItem) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, (*bareItem)(c)) }

// unmarkedIn describes what Unmarked finds when the member "v" of a document is decoded into a T.
func unmarkedIn[T any](stored string) func(*testing.T) []string {
	return func(t *testing.T) (all []string) {
		var v struct {
			V T `json:"v"`
		}
		source, err := Decode([]byte(`{"owner":"x","v":`+stored+`}`), &v)
		require.NoError(t, err)

		for _, u := range source.Unmarked() {
			text := u.Type.Name() + " at " + u.Path
			if u.Opaque {
				text += ", opaque"
			}
			all = append(all, text)
		}
		return all
	}
}

func TestUnmarked_NamesTheTypeThatNeedsAMark(t *testing.T) {
	t.Parallel()

	const (
		item  = `{"sku":"tv","price":900}`
		items = `[{"sku":"a"},` + item + `,` + item + `]`
		sized = `[{"size":{"width":1,"height":2}}]`
		kit   = `[{"parts":` + items + `}]`
	)
	type two struct {
		A, B []bareItem
		C    []bareSize
	}

	for name, c := range map[string]struct {
		find func(*testing.T) []string
		want string
	}{
		"slice":           {unmarkedIn[[]bareItem](items), "[bareItem at /v]"},
		"pointers":        {unmarkedIn[[]*bareItem](`[null,` + item + `]`), "[bareItem at /v]"},
		"slice pointer":   {unmarkedIn[*[]bareItem](items), "[bareItem at /v]"},
		"array":           {unmarkedIn[[3]bareItem](items), "[bareItem at /v]"},
		"longer array":    {unmarkedIn[[5]bareItem](items), "[bareItem at /v]"},
		"slice of slices": {unmarkedIn[[][]bareItem](`[[],` + items + `]`), "[bareItem at /v/*]"},
		"map of slices":   {unmarkedIn[map[string][]bareItem](`{"ann":` + items + `}`), "[bareItem at /v/*]"},
		"slice of maps":   {unmarkedIn[[]map[string]bareItem](`[{"ann":` + item + `}]`), "[bareItem at /v]"},
		"in a field":      {unmarkedIn[[]bareItem](sized), "[bareItem at /v]"},
		"below a Mark":    {unmarkedIn[[]markedItem](kit), "[bareItem at /v/*/parts]"},
		"empty member":    {unmarkedIn[[]bareItem](`[{"price":0}]`), "[bareItem at /v]"},
		"two types": {
			unmarkedIn[two](`{"A":` + items + `,"B":` + items + `,"C":` + items + `}`),
			"[bareItem at /v/A bareSize at /v/C]",
		},
		"opaque element": {unmarkedIn[[]codedItem](items), "[codedItem at /v]"},
		"opaque parent":  {unmarkedIn[[]markedCodedItem](kit), "[markedCodedItem at /v/*, opaque]"},

		"declared":       {unmarkedIn[[]bareItem](`[{"SKU":"tv","size":{},"parts":[]}]`), "[]"},
		"null":           {unmarkedIn[[]bareItem](`[{"sku":"tv","price":null}]`), "[]"},
		"no slice":       {unmarkedIn[map[string]bareItem](`{"ann":` + item + `}`), "[]"},
		"Mark":           {unmarkedIn[[]markedItem](items), "[]"},
		"Mark around":    {unmarkedIn[[]*markedItem](sized), "[]"},
		"Mark inside":    {unmarkedIn[[]sizedItem](sized), "[]"},
		"opaque Mark":    {unmarkedIn[[]markedCodedItem](items), "[]"},
		"opaque omitted": {unmarkedIn[[]codedItem](`[{"sku":"tv","parts":[]}]`), "[]"},
		"any":            {unmarkedIn[[]any](items), "[]"},
		"raw":            {unmarkedIn[[]json.RawMessage](items), "[]"},
		"times":          {unmarkedIn[[]time.Time](`["2026-01-02T03:04:05Z"]`), "[]"},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, c.want, fmt.Sprint(c.find(t))) })
	}
}
