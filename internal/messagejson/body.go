package messagejson

import (
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/go-json-experiment/json/jsontext"
)

// bodyForms returns the mutually exclusive members that can hold the body.
func bodyForms() []string {
	return []string{"body", "body_b64", "data_sections", "data_sections_b64", "amqp_value", "amqp_sequence"}
}

// content is the body in one of its forms.
type content struct {
	form  string
	of    *azservicebus.AMQPAnnotatedMessageBody
	given *bool // whether one of the forms was read
}

func (c content) read(raw jsontext.Value) (err error) {
	if *c.given {
		forms := bodyForms()
		last := len(forms) - 1
		return errors.New("set only one of " + strings.Join(forms[:last], ", ") + " and " + forms[last])
	}

	*c.given = true
	switch c.form {
	case "body": // a string's value, or other JSON verbatim
		data := []byte(raw)
		if raw.Kind() == '"' {
			data, err = jsontext.AppendUnquote(nil, raw)
		}
		c.of.Data = [][]byte{data}
	case "body_b64":
		c.of.Data = make([][]byte, 1)
		c.of.Data[0], err = readBase64(raw)
	case "data_sections":
		var texts []string
		err = unmarshalAs(&texts, raw, "an array of strings")
		for _, text := range texts {
			c.of.Data = append(c.of.Data, []byte(text))
		}
	case "data_sections_b64":
		var texts []jsontext.Value
		err = unmarshalAs(&texts, raw, "an array of strings")
		c.of.Data = make([][]byte, len(texts))
		for i := 0; err == nil && i < len(texts); i++ {
			c.of.Data[i], err = readBase64(texts[i])
		}
	case "amqp_value":
		c.of.Value, err = decodeValue(raw)
	case "amqp_sequence":
		return c.readSequence(raw)
	}

	return err
}

func (c content) readSequence(raw jsontext.Value) error {
	v, err := decodeValue(raw)
	rows, ok := v.([]any)
	for _, row := range rows {
		items, isRow := row.([]any)
		c.of.Sequence = append(c.of.Sequence, items)
		ok = ok && isRow
	}
	if err == nil && !ok {
		err = errors.New("must be an array of arrays")
	}
	return err
}

// write encodes the body as readable text if possible, and as base64 otherwise.
func (c content) write() (any, error) {
	sections, sequence := c.of.Data, c.of.Sequence
	form := "amqp_value"
	switch {
	case len(sections) == 1 && utf8.Valid(sections[0]):
		form = "body"
	case len(sections) == 1:
		form = "body_b64"
	case len(sections) > 1:
		form = "data_sections_b64"
	case len(sequence) > 0:
		form = "amqp_sequence"
	}

	if c.form != form {
		return nil, nil
	}

	switch form {
	case "body":
		return string(sections[0]), nil
	case "body_b64":
		return sections[0], nil
	case "data_sections_b64":
		return sections, nil
	case "amqp_sequence":
		return encodeValue(sequence)
	}

	return encodeValue(c.of.Value)
}
