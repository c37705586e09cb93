package messagejson

import (
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// A member maps a JSON member to a message field, whose type determines the encoding.
type member struct {
	name string
	at   any
}

type (
	// plainID is a string ID, and typedID an ID of any other type.
	plainID struct{ id *any }
	typedID struct{ id *any }
	// annotation is a message annotation with a shorthand member. It is encoded with the other
	// annotations.
	annotation struct {
		of   *message
		name string
		read func(jsontext.Value) (any, error)
	}
)

// members returns a message's members in output order. Its header and properties must not be nil.
func members(m *message) []member {
	p, h := m.Properties, m.Header
	given := false
	members := []member{
		{"message_id", plainID{&p.MessageID}},
		{"message_id_amqp", typedID{&p.MessageID}},
		{
			"subject",
			&p.Subject,
		},
		{"content_type", &p.ContentType},
		{"content_encoding", &p.ContentEncoding},
		{"correlation_id", &p.CorrelationID},
		{"to", &p.To},
		{"reply_to", &p.ReplyTo},
		{"reply_to_session_id", &p.ReplyToGroupID},
		{"session_id", &p.GroupID},
		{"group_sequence", &p.GroupSequence},
		{"user_id_b64", &p.UserID},
		{"absolute_expiry_time", &p.AbsoluteExpiryTime},
		{"creation_time", &p.CreationTime},
		{"ttl", &h.TTL},
		{"durable", &h.Durable},
		{"first_acquirer", &h.FirstAcquirer},
		{"priority", &h.Priority},
		{"application_properties", &m.ApplicationProperties},
		{
			"message_annotations",
			&m.MessageAnnotations,
		},
		{"delivery_annotations", &m.DeliveryAnnotations},
		{"footer", &m.Footer},
		{
			"partition_key",
			annotation{m, "x-opt-partition-key", func(raw jsontext.Value) (any, error) { return readText(raw) }},
		},
		{
			"scheduled_enqueue_time",
			annotation{
				m,
				"x-opt-scheduled-enqueue-time",
				func(raw jsontext.Value) (any, error) { return readTime(raw) },
			},
		},
	}

	for _, form := range bodyForms() {
		members = append(members, member{form, content{form, &m.Body, &given}})
	}

	return members
}

// read decodes the member into its message field.
func (m member) read(raw jsontext.Value) (err error) {
	switch at := m.at.(type) {
	case **string:
		return unmarshalAs(at, raw, "a string")
	case **uint32:
		return unmarshalAs(at, raw, "an integer from 0 to 4294967295")
	case *uint8:
		return unmarshalAs(at, raw, "an integer from 0 to 255")
	case *bool:
		return unmarshalAs(at, raw, "true or false")
	case **time.Time:
		var t time.Time
		t, err = readTime(raw)
		*at = &t
	case *time.Duration:
		var text string
		if text, err = readText(raw); err == nil {
			*at, err = ParseDuration(text)
		}
		if err == nil {
			err = CheckTTL(*at)
		}
	case *[]byte:
		*at, err = readBase64(raw)
	case *any:
		*at, err = decodeValue(raw)
	case *map[string]any:
		*at, err = readProperties(raw)
	case *map[any]any:
		var v any
		var ok bool
		v, err = decodeValue(raw)
		if *at, ok = v.(map[any]any); err == nil && !ok {
			err = errors.New("want a map such as {\"map\":[[{\"symbol\":\"x\"},1]]}")
		}
	case annotation:
		if at.of.MessageAnnotations == nil {
			at.of.MessageAnnotations = map[any]any{}
		}
		at.of.MessageAnnotations[at.name], err = at.read(raw)
	case plainID:
		if *at.id, err = readText(raw); err != nil {
			err = fmt.Errorf("%w; for an id that is not a string, use message_id_amqp, such as {\"ulong\":42}", err)
		}
	case typedID:
		return at.read(raw)
	case content:
		return at.read(raw)
	}

	return err
}

// write returns the value to encode, or nil to omit a default.
func (m member) write() (any, error) {
	switch at := m.at.(type) {
	case *uint8:
		return omitDefault(*at == defaultPriority, *at), nil
	case *time.Duration:
		return omitDefault(*at <= 0, at.String()), nil
	case **time.Time:
		if *at != nil {
			return formatTime(**at), nil
		}
	case *any:
		return encodeValue(*at)
	case *map[string]any:
		return writeProperties(*at)
	case *map[any]any:
		if len(*at) > 0 {
			return encodeValue(*at)
		}
	case plainID:
		return at.write(), nil
	case typedID:
		return at.write()
	case content:
		return at.write()
	case annotation:
	default:
		v := reflect.ValueOf(at).Elem()
		return omitDefault(v.IsZero(), v.Interface()), nil
	}

	return nil, nil
}

func omitDefault(absent bool, v any) any {
	if absent {
		return nil
	}
	return v
}

func (id plainID) write() any {
	text, ok := (*id.id).(string)
	return omitDefault(!ok || !utf8.ValidString(text), text)
}

func (id typedID) read(raw jsontext.Value) error {
	if *id.id != nil {
		return errors.New("set message_id or message_id_amqp, not both")
	}
	if raw.Kind() != jsontext.KindBeginObject { // 42 would be a long, which AMQP does not allow as an id
		return errors.New("must be an object with one name: ulong, uuid, binary_hex or string")
	}
	var err error
	*id.id, err = decodeValue(raw)
	return err
}

func (id typedID) write() (any, error) {
	if b, ok := (*id.id).([]byte); ok {
		return typed("binary_hex", hex.EncodeToString(b)), nil
	}
	if plainID(id).write() != nil {
		return nil, nil
	}
	return encodeValue(*id.id)
}

func readProperties(raw jsontext.Value) (map[string]any, error) {
	var values map[string]jsontext.Value
	if err := unmarshalAs(&values, raw, "an object"); err != nil {
		return nil, err
	}
	properties := make(map[string]any, len(values))
	for name, raw := range values {
		var err error
		if properties[name], err = decodeValue(raw); err != nil {
			return nil, fmt.Errorf("%q: %w", name, err)
		}
	}
	return properties, nil
}

func writeProperties(properties map[string]any) (any, error) {
	out := make(map[string]any, len(properties))
	for name, v := range properties {
		var err error
		if out[name], err = encodeValue(v); err != nil {
			return nil, fmt.Errorf("%q: %w", name, err)
		}
	}
	return omitDefault(len(out) == 0, out), nil
}
