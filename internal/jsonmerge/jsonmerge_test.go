package jsonmerge

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

type line struct {
	SKU   string `json:"sku"`
	Units int    `json:"units"`
}

type order struct {
	Status  string
	Total   float64               `json:"total"`
	Note    string                `json:"note,omitempty"`
	Lines   []line                `json:"lines"`
	Tags    map[string]int        `json:"tags"`
	Address struct{ City string } `json:"address,omitzero"`
}

func edit(t *testing.T, stored string, change func(*order)) (string, error) {
	t.Helper()

	var o order
	require.NoError(t, json.Unmarshal([]byte(stored), &o))
	before, err := json.Marshal(o)
	require.NoError(t, err)

	change(&o)
	after, err := json.Marshal(o)
	require.NoError(t, err)

	merged, err := Merge([]byte(stored), before, after)
	return string(merged), err
}

const twoLines = `{"lines":[{"bin":1,"sku":"a","units":1},{"bin":2,"sku":"b","units":1}]}`

func TestMerge_ChangesOnlyWhatWasEdited(t *testing.T) {
	for name, tt := range map[string]struct {
		stored string
		change func(*order)
		want   string
	}{
		"spelling and number literals": {
			`{"n":12345678901234567890,"status":"New","total":1.10}`,
			func(o *order) { o.Status = "Paid" },
			`{"n":12345678901234567890,"status":"Paid","total":1.10}`,
		},
		"cleared omitempty field": {`{"Note":"x","y":1}`, func(o *order) { o.Note = "" }, `{"y":1}`},
		"object hidden by omitzero": {
			`{"address":{"zip":"1"}}`,
			func(o *order) { o.Address.City = "Oslo" },
			`{"address":{"City":"Oslo","zip":"1"}}`,
		},
		"map keys are case-sensitive": {
			`{"tags":{"a":1,"b":2}}`,
			func(o *order) { o.Tags = map[string]int{"a": 1, "A": 3} },
			`{"tags":{"A":3,"a":1}}`,
		},
		"element removed": {
			twoLines,
			func(o *order) { o.Lines = o.Lines[1:] },
			`{"lines":[{"bin":2,"sku":"b","units":1}]}`,
		},
		"elements edited, added and reordered": {
			twoLines,
			func(o *order) {
				o.Lines[0].Units = 5
				o.Lines = append(o.Lines, line{"c", 1})
				slices.Reverse(o.Lines)
			},
			`{"lines":[{"sku":"c","units":1},{"bin":2,"sku":"b","units":1},{"bin":1,"sku":"a","units":5}]}`,
		},
		"fully declared element replaced": {
			`{"lines":[{"SKU":"a","units":1}]}`,
			func(o *order) { o.Lines[0] = line{"c", 2} },
			`{"lines":[{"sku":"c","units":2}]}`,
		},
		"first member edited": {
			`{"lines":[{"SKU":"a","Units":1,"note":null,"shipped":false}]}`,
			func(o *order) { o.Lines[0].SKU = "c" },
			`{"lines":[{"SKU":"c","Units":1,"note":null,"shipped":false}]}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := edit(t, tt.stored, tt.change)
			require.NoError(t, err)
			require.Equal(t, tt.want, got)
		})
	}
}

func TestMerge_RejectsAmbiguousArrayEdit(t *testing.T) {
	_, err := edit(t, twoLines, func(o *order) { o.Lines[1].SKU = "c" })
	require.ErrorIs(t, err, errAmbiguous)
	require.ErrorContains(t, err, `"lines"`)
}

func TestMerge_SharedFirstMember(t *testing.T) {
	const stored = `{"lines":[{"bin":1,"sku":"a","units":1},{"bin":2,"sku":"a","units":2}]}`

	got, err := edit(t, stored, func(o *order) { o.Lines = []line{{"a", 10}, {"a", 20}} })
	require.NoError(t, err)
	require.JSONEq(t, `{"lines":[{"bin":1,"sku":"a","units":10},{"bin":2,"sku":"a","units":20}]}`, got)

	for _, lines := range [][]line{{{"a", 20}}, {{"a", 5}, {"a", 10}, {"a", 20}}} {
		_, err = edit(t, stored, func(o *order) { o.Lines = lines })
		require.ErrorIs(t, err, errAmbiguous)
	}
}

// A type that declares everything must get exactly what it saved.
func FuzzMerge(f *testing.F) {
	f.Add(twoLines, `{"Lines":1,"lines":[{"bin":2},null,[1]]}`)

	f.Fuzz(func(t *testing.T, stored, edited string) {
		var b, a any
		if json.Unmarshal([]byte(stored), &b) != nil || json.Unmarshal([]byte(edited), &a) != nil {
			return
		}
		before, _ := json.Marshal(b)
		after, _ := json.Marshal(a)

		merged, err := Merge([]byte(stored), before, after)
		require.NoError(t, err)
		require.JSONEq(t, edited, string(merged))
	})
}
