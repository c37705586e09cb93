package worker

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/orderworker/orderworker/internal/messagejson"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// Service Bus limits.
const (
	// maxSessionID limits session IDs and partition keys, in UTF-16 code units.
	maxSessionID = 128
	// maxPropertyBytes limits one property, and maxHeader all of them together.
	maxPropertyBytes = 32 << 10
	maxHeader        = 64 << 10
)

const (
	// messageOverhead is reserved for AMQP headers, the MessageId and the trace context.
	messageOverhead = 4 << 10
	// propertyOverhead covers the type codes and lengths of a property, or a fixed-size value.
	propertyOverhead = 14
)

// destinationFields names the places where destinations are declared.
const destinationFields = "Program.Destinations (WORKER_DESTINATIONS, or Config.Outbox in a library)"

// sameEntity compares queue or topic names, which are case-insensitive.
func sameEntity(a, b string) bool { return strings.EqualFold(a, b) }

func (c OutboxConfig) sendsTo(to string) bool {
	return slices.ContainsFunc(c.Destinations, func(d string) bool { return sameEntity(d, to) })
}

// An undeclaredError reports a destination that is not configured. The usual cause is a forgotten
// setting, which affects every message, so the message is retried instead of dead-lettered.
type undeclaredError string

func (e undeclaredError) Error() string { return string(e) }

// checkMessages finds, before the commit, messages that could never be sent. Its errors complete
// the sentence "The handler returned ...".
func (c OutboxConfig) checkMessages(messages []Outgoing, replay time.Duration, incoming Message) error {
	switch {
	case len(messages) == 0 && replay == 0:
		return nil
	case len(messages) == 0:
		return errors.New("a ReplayReply without Messages. Return the reply too")
	case isNil(c.Sender):
		return undeclaredError("outgoing messages, but this program has no destinations. Set " + destinationFields)
	case replay < 0 || replay%time.Second != 0:
		return fmt.Errorf("a ReplayReply of %v. Use a positive number of whole seconds", replay)
	}

	names := map[string]bool{}
	for i, o := range messages {
		o.CorrelationID = o.correlationID(incoming)
		if err := c.checkMessage(o, incoming.ReplyTo); err != nil {
			return fmt.Errorf("a message, Messages[%d] (%+q to %+q), that %w",
				i, textfmt.Clip(o.Name, maxReason), textfmt.Clip(o.To, maxReason), err)
		}

		if names[o.Name] {
			return fmt.Errorf("a second message named %+q, Messages[%d]. Names must be unique",
				textfmt.Clip(o.Name, maxReason), i)
		}
		names[o.Name] = true
	}

	return nil
}

// checkMessage returns an error that completes the sentence "a message that ...".
func (c OutboxConfig) checkMessage(o Outgoing, replyTo string) error {
	const undeclared = "a destination that is not configured. Add it to " + destinationFields + ", or Reject the message"

	switch {
	case o.err != nil:
		return fmt.Errorf("cannot be encoded: %w", o.err)
	case o.Name == "" || !utf8.ValidString(o.Name):
		return errors.New("needs a non-empty UTF-8 Name; its MessageId is derived from the name")
	case o.To == "":
		return errors.New("has no To. Name a queue or topic; a Reply needs a request with ReplyTo")
	case !c.sendsTo(o.To) && sameEntity(o.To, replyTo): // the request chose it, so only this message is affected
		return errors.New("is a reply to " + undeclared)
	case !c.sendsTo(o.To):
		return undeclaredError("goes to " + undeclared)
	case max(utf16Length(o.SessionID), utf16Length(o.ReplyToSessionID), utf16Length(o.PartitionKey)) > maxSessionID:
		return fmt.Errorf("has a SessionID, ReplyToSessionID or PartitionKey of more than %d characters. Shorten it",
			maxSessionID)
	case o.SessionID != "" && o.PartitionKey != "" && o.SessionID != o.PartitionKey:
		return errors.New("has a PartitionKey that differs from its SessionID. Omit the PartitionKey")
	}
	if err := messagejson.CheckTTL(o.TTL); err != nil {
		return fmt.Errorf("has %w", err)
	}

	header, err := o.headerSize()
	switch size := header + len(o.Body); {
	case err != nil:
		return err
	case header > maxHeader:
		return fmt.Errorf("has about %d bytes of properties; Service Bus accepts %d. "+
			"Send large content in the Body, or by reference", header, maxHeader)
	case size > c.MaxMessageBytes:
		return fmt.Errorf("has about %d bytes including properties; its destination accepts %d. "+
			"Send large content by reference", size, c.MaxMessageBytes)
	}

	return nil
}

func utf16Length(s string) (n int) {
	for _, r := range s {
		n += utf16.RuneLen(r)
	}
	return n
}

// headerSize validates the properties and returns an upper estimate of everything but the body.
func (o Outgoing) headerSize() (int, error) {
	properties := [][2]string{
		{"Subject", o.Subject},
		{"CorrelationID", o.CorrelationID},
		{"SessionID", o.SessionID},
		{"PartitionKey", o.PartitionKey},
		{"ReplyTo", o.ReplyTo},
		{"ReplyToSessionID", o.ReplyToSessionID},
		{"ContentType", o.ContentType},
	}
	system := len(properties)

	for _, name := range slices.Sorted(maps.Keys(o.Properties)) {
		value := o.Properties[name]
		if kind := reflect.ValueOf(value).Kind(); kind == reflect.Slice || kind == reflect.Map {
			return 0, fmt.Errorf("has a property %+q of type %T; Service Bus accepts no binary values, lists or maps. "+
				"Encode it as a string, or send it in the Body", textfmt.Clip(name, maxReason), value)
		}
		properties = append(properties, [2]string{name, fmt.Sprint(value)})
	}

	total := messageOverhead
	for i, p := range properties {
		name, value := p[0], p[1]
		size := len(value)
		if i >= system {
			size += len(name) + propertyOverhead
		}

		switch {
		case !utf8.ValidString(name) || !utf8.ValidString(value):
			return 0, fmt.Errorf("has a property %+q that is not valid UTF-8. Send binary content in the Body",
				textfmt.Clip(name, maxReason))
		case size > maxPropertyBytes:
			return 0, fmt.Errorf("has a property %+q of about %d bytes; Service Bus accepts %d. "+
				"Send large content in the Body, or by reference",
				textfmt.Clip(name, maxReason), size, maxPropertyBytes)
		}
		total += size
	}

	return total, nil
}
