package userfile_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/internal/userfile"
)

// encodings returns text as different editors save it.
func encodings(text string) []string {
	var files []string
	for _, ending := range []string{"\n", "\r\n", "\r"} {
		for _, mark := range []string{"", "\ufeff"} {
			file := mark + strings.ReplaceAll(text, "\n", ending)
			little, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(file)))
			big, _ := binary.Append(nil, binary.BigEndian, utf16.Encode([]rune(file)))
			files = append(files, file, string(little), string(big))
		}
	}
	return files
}

func records(r io.Reader) (texts []string, lines []int, err error) {
	for record, err := range userfile.Records(r, 1<<20) {
		if err != nil {
			return nil, nil, err
		}
		texts = append(texts, string(record.Text))
		lines = append(lines, record.Line)
	}
	return texts, lines, nil
}

func TestRecords_ReadsEveryLayoutAndEncoding(t *testing.T) {
	const a, b = `{"a":"Müller 😀 \"}\\"}`, "{\n  \"b\": [{}]\n}"

	for text, wantLines := range map[string][]int{
		a + "\n\n" + b + "\n\n":        {1, 3},
		a + "\n\ufeff" + b:             {1, 2},
		"[" + a + "," + b + "]":        {1, 1},
		"[\n" + a + ",\n" + b + ",\n]": {2, 3},
	} {
		for _, file := range encodings(text) {
			texts, lines, err := records(strings.NewReader(file))
			require.NoError(t, err, "%q", file)
			require.Equal(t, []string{a, b}, texts)
			require.Equal(t, wantLines, lines)
		}
	}
}

func TestRecords_KeepsMalformedLinesApart(t *testing.T) {
	want := []string{"oops", `{"a":"cut`, "{\"a\":\"M\xfcller\"}"}
	texts, _, err := records(strings.NewReader(strings.Join(want, "\n")))
	require.NoError(t, err)
	require.Equal(t, want, texts)
}

func TestRecords_RejectsDamagedFiles(t *testing.T) {
	for file, want := range map[string]string{
		"\n[{},{}":                      "line 2: the array is not closed",
		"\xff\xfe{\x00}":                "truncated UTF-16",
		"\xff\xfe{\x00\x00\xd8}\x00":    "invalid or truncated UTF-16",
		"\xff\xfe\x00\x00{\x00\x00\x00": "UTF-32",
		"\x1f\x8b\x08\x00":              "compressed",
	} {
		_, _, err := records(strings.NewReader(file))
		require.ErrorContains(t, err, want)
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return copy(p, bytes.Repeat([]byte("{"), len(p))), nil }

func TestReaders_StopAtTheirLimit(t *testing.T) {
	simulation.Long(t)
	_, _, err := records(endless{})
	require.ErrorContains(t, err, "limit of 1 MiB")

	_, err = userfile.JSON(endless{})
	require.ErrorContains(t, err, "limit of 16 MiB")
}

func TestJSON_AcceptsCommentsAndTrailingCommas(t *testing.T) {
	for _, file := range encodings("// \"top\n{\"url\": \"sb://x/*,]\", /* a\nb */ \"n\": [1, // one\n],\n} // end") {
		text, err := userfile.JSON(strings.NewReader(file))
		require.NoError(t, err)
		require.JSONEq(t, `{"url":"sb://x/*,]","n":[1]}`, string(text))
	}
}

func TestJSON_NamesTheLine(t *testing.T) {
	for file, want := range map[string]string{
		"/*\n*/{\n\"a\" 1}":         "line 3",
		"{\"a\":1,\r\n\"a\":2}":     "line 2: duplicate",
		"{\n\"a\":\"M\xfcller\"}":   "line 2: invalid UTF-8",
		"{}\n\n{}":                  "line 3: unexpected text",
		"{\n/* open":                "line 2",
		" ":                         "empty",
		strings.Repeat("[", 20_000): "depth",
	} {
		_, err := userfile.JSON(strings.NewReader(file))
		require.ErrorContains(t, err, want)
	}
}

func TestJSON_RejectsCommaWithoutValue(t *testing.T) {
	for _, file := range []string{
		"[\n,]", "{\n,}", "[ /* a */\n, // b\n]", "[1,\n,]", "{\"a\":1,\n,}", "{\"a\":\n,}", "{\"a\":[\n,],}",
		"[\n,1]", "\n,]", "[1]\n,",
	} {
		_, err := userfile.JSON(strings.NewReader(file))
		require.ErrorContains(t, err, "line 2: ", "%q", file)
	}

	text, err := userfile.JSON(strings.NewReader(`[[],{},["[",],{"a":",",},]`))
	require.NoError(t, err)
	require.JSONEq(t, `[[],{},["["],{"a":","}]`, string(text))
}

func TestJSON_IgnoresTheTextOfComments(t *testing.T) {
	for _, file := range []string{"// M\xfcller\n{}", "{/* M\xfcller */}", "{} // a\u2028b\n"} {
		text, err := userfile.JSON(strings.NewReader(file))
		require.NoError(t, err, "%q", file)
		require.JSONEq(t, `{}`, string(text))
	}
}

func TestJSON_DoesNotQuoteMalformedStrings(t *testing.T) {
	_, err := userfile.JSON(strings.NewReader(`{"note":"secret in C:\dir"}`))
	require.ErrorContains(t, err, "line 1: invalid escape sequence")
	require.NotContains(t, err.Error(), "secret")
}

func TestJSON_RejectsNestingThatWouldOverflowTheStack(t *testing.T) {
	_, err := userfile.JSON(strings.NewReader(strings.Repeat("[", 1<<20)))
	require.ErrorContains(t, err, "line 1: exceeded max depth")
}

func FuzzJSON(f *testing.F) {
	f.Add("{\"a\":\"//\",/* c */\"b\":[1,],}")
	f.Add(`["\\",",]"]`)
	f.Fuzz(func(t *testing.T, file string) {
		text, err := userfile.JSON(strings.NewReader(file))
		require.Equal(t, err == nil, json.Valid(text))

		if jsontext.Value(file).IsValid() && !strings.Contains(file, "\r") {
			require.Equal(t, file, string(text), "standard JSON must pass unchanged")
		}
	})
}

func FuzzRecords(f *testing.F) {
	f.Add(`{"a":["}\"\\"]}`)
	f.Add("\xff\xfe[\x00")
	f.Fuzz(func(t *testing.T, value string) {
		_, lines, _ := records(strings.NewReader(value))
		require.IsNonDecreasing(t, lines)

		if !jsontext.Value(value).IsValid() || strings.Contains(value, "\r") {
			return
		}
		object := `{"v":` + value + "}"
		for _, file := range encodings("[" + object + ",\n" + object + "]") {
			texts, _, err := records(strings.NewReader(file))
			require.NoError(t, err)
			require.Equal(t, []string{object, object}, texts)
		}
	})
}
