package messagejson

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/orderworker/orderworker/internal/textfmt"
)

// unmarshalAs unmarshals plain JSON. Want names the expected type for the error.
func unmarshalAs(at any, raw jsontext.Value, want string) error {
	if json.Unmarshal(raw, at) != nil {
		return fmt.Errorf("must be %s, not %s", want, kindName(raw.Kind()))
	}
	return nil
}

func readText(raw jsontext.Value) (text string, err error) {
	err = unmarshalAs(&text, raw, "a string")
	return text, err
}

func readBase64(raw jsontext.Value) ([]byte, error) {
	text, err := readText(raw)
	if err != nil {
		return nil, err
	}
	return decodeBase64(text)
}

func decodeBase64(text string) ([]byte, error) {
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, fmt.Errorf("%q is not base64", truncate(text))
	}
	return b, nil
}

func readTime(raw jsontext.Value) (time.Time, error) {
	text, err := readText(raw)
	if err != nil {
		return time.Time{}, err
	}
	return decodeTime(text)
}

func decodeTime(text string) (time.Time, error) {
	// RFC 3339 allows a space for the T, and .NET and SQL tools write one.
	t, err := time.Parse(time.RFC3339Nano, strings.Replace(text, " ", "T", 1))
	if err != nil {
		return t, fmt.Errorf("%q is not a time such as 2026-11-30T08:15:00Z", truncate(text))
	}
	return t, nil
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// truncate truncates a long value for use in an error.
func truncate(text string) string {
	const limit = 40
	if len(text) <= limit {
		return text
	}
	return textfmt.Prefix(text, limit) + "..."
}

// kindName names a kind of JSON value in a sentence.
func kindName(kind jsontext.Kind) string {
	switch kind {
	case 'n':
		return "null"
	case '"':
		return "a string"
	case '0':
		return "a number"
	case '{':
		return "an object"
	case '[':
		return "an array"
	}

	return "a boolean"
}
