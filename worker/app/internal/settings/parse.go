package settings

import (
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
)

// maxEntityName is the length of the longest name in Service Bus, in characters.
const maxEntityName = 260

// entityName matches the characters of a name in Service Bus. Its management API writes ~ for /,
// and JMS puts $ into the names of subscriptions. The length is checked separately, because a
// counted repetition copies the Unicode classes for each character, which takes 10 MB.
var entityName = regexp.MustCompile(`^[\pL\pN._/~$-]+$`)

// parseSourceName accepts the name of the queue, topic or subscription to receive from.
func parseSourceName(v string) (string, error) {
	if _, err := parseEntity(v); err != nil {
		return "", err
	}
	if utf8.RuneCountInString(v) > maxEntityName || !entityName.MatchString(v) {
		return "", fmt.Errorf(
			"%q is not a name in Service Bus. Use at most %d letters, digits, periods, hyphens, underscores "+
				"and slashes", v, maxEntityName)
	}
	return v, nil
}

// parseEntity rejects the path of a subscription or subqueue.
func parseEntity(v string) (string, error) {
	path := strings.ToLower(v)
	switch {
	case strings.Contains(path, "/subscriptions/"):
		return "", fmt.Errorf(
			"%q is a subscription path. Set SERVICEBUS_TOPIC and SERVICEBUS_SUBSCRIPTION instead",
			v)
	case path != strings.TrimSpace(path):
		return "", fmt.Errorf("%q has leading or trailing whitespace", v)
	case strings.Contains(path, "/$"):
		return "", fmt.Errorf(
			"%q is a subqueue. Use the queue name; the deadletter command reads its dead letters",
			v)
	}

	return v, nil
}

// namedBoolValue is a bool with custom words for false and true.
func namedBoolValue(field *bool, no, yes string) pflag.Value {
	return flagvalue.New(no+"|"+yes, field, func(v string) (bool, error) {
		v, err := flagvalue.EnumParser(no, yes)(v)
		return v == yes, err
	})
}

func levelValue(field *slog.Level) pflag.Value {
	return flagvalue.New("debug|info|warn|error", field, func(v string) (l slog.Level, err error) {
		if v, err = flagvalue.EnumParser("debug", "info", "warn", "error")(v); err == nil {
			err = l.UnmarshalText([]byte(v))
		}
		return l, err
	})
}

// parseDestination accepts a queue or topic name. It allows any character, because a manifest may
// have recorded an impossible name, and the commands that empty its outbox must still run.
func parseDestination(v string) (string, error) {
	if v == "" {
		return "", errors.New("the list has an empty name")
	}
	return parseEntity(v)
}

func parsePointer(v string) (string, error) {
	if !strings.HasPrefix(v, "/") {
		return "", fmt.Errorf("%q is not a JSON pointer; write /name or /outer/inner, separated by commas", v)
	}
	return v, nil
}

// parseTrimmed removes the whitespace that pasting, or an env file with CRLF, adds to a value.
func parseTrimmed(v string) (string, error) { return strings.TrimSpace(v), nil }

// parseConsumerName validates the name in every command, because a stray character changes every
// key.
func parseConsumerName(v string) (string, error) { return v, admission.Config{Consumer: v}.Validate() }

func addressOrOff(v string) (string, error) {
	if strings.EqualFold(v, Off) {
		return Off, nil
	}
	return v, nil
}

// parseRate parses a rate per second. Package worker validates its range.
func parseRate(v string) (float64, error) {
	rate, err := strconv.ParseFloat(v, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not a number such as 50 or 0.5", v)
	}
	return rate, nil
}
