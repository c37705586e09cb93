package app

import (
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/messagejson"
	"github.com/orderworker/orderworker/worker/admission"
)

// A flagValue binds a parser to a field and names its type for the help. It implements
// [pflag.Value].
type flagValue struct {
	name string
	set  func(string) error
	get  func() any
}

// Set, Type and String implement [pflag.Value].
func (k flagValue) Set(text string) error { return k.set(text) }

func (k flagValue) Type() string { return k.name }

func (k flagValue) String() string {
	if v := k.get(); !reflect.ValueOf(v).IsZero() {
		return fmt.Sprint(v)
	}
	return "" // omits the default from the help
}

func newValue[T any](name string, field *T, parse func(string) (T, error)) flagValue {
	return flagValue{name, func(text string) error {
		v, err := parse(text)
		if err == nil {
			*field = v
		}
		return err
	}, func() any { return *field }}
}

func stringValue[T ~string](field *T) flagValue {
	return newValue("string", field, func(v string) (T, error) { return T(v), nil })
}

// parseQueueName accepts an entity name, but not the path of a subscription or subqueue.
func parseQueueName(v string) (string, error) {
	path := strings.ToLower(v)
	switch {
	case strings.Contains(path, "sharedaccess"),
		strings.Contains(path, "endpoint="): // contains a secret, so the error must not quote it
		return "", errors.New(
			"this is a connection string. Put it in SERVICEBUS_CONNECTION_STRING, and the queue name here")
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

// maxDurationSetting is the maximum for durations without a specific limit.
const maxDurationSetting = 100 * 365 * 24 * time.Hour

// azureUnlimited starts the ISO 8601 form of TimeSpan.MaxValue, which Azure shows for "no limit".
const azureUnlimited = "P10675199D"

func durationValue(field *time.Duration, minimum, maximum time.Duration) flagValue {
	return newValue("duration", field, func(v string) (time.Duration, error) {
		if maximum == maxDurationSetting && strings.HasPrefix(v, azureUnlimited) {
			return maxDurationSetting, nil
		}

		d, err := messagejson.ParseDuration(v)
		if err == nil && (d < minimum || d > maximum) {
			err = fmt.Errorf("%s is outside the range %s to %s", v, minimum, maximum)
		}
		return d, err
	})
}

// maxIntSetting is the maximum for integers without a specific limit.
const maxIntSetting = 1_000_000_000

func intValue[T int | int64](field *T, minimum, maximum T) flagValue {
	return newValue("int", field, intParser(minimum, maximum))
}

func intParser[T int | int64](minimum, maximum T) func(string) (T, error) {
	return func(v string) (T, error) {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < int64(minimum) || n > int64(maximum) {
			return 0, fmt.Errorf("%q is not an integer from %d to %d", v, minimum, maximum)
		}
		return T(n), nil
	}
}

func boolValue(field *bool) flagValue {
	return newValue("bool", field, func(v string) (bool, error) {
		b, err := strconv.ParseBool(v)
		if err != nil {
			return false, fmt.Errorf("%q is neither true nor false", v)
		}
		return b, nil
	})
}

// enumParser accepts one of the words, in any case and with spaces for hyphens.
func enumParser[T ~string](words ...T) func(string) (T, error) {
	return func(v string) (T, error) {
		normalized := strings.ReplaceAll(v, " ", "-")
		i := slices.IndexFunc(words, func(w T) bool { return strings.EqualFold(string(w), normalized) })
		if i < 0 {
			return "", fmt.Errorf("%q is not one of %s", v, joinStrings(words, ", "))
		}
		return words[i], nil
	}
}

func enumValue[T ~string](field *T, words ...T) flagValue {
	return newValue(joinStrings(words, "|"), field, enumParser(words...))
}

// namedBoolValue is a bool with custom words for false and true.
func namedBoolValue(field *bool, no, yes string) flagValue {
	return newValue(no+"|"+yes, field, func(v string) (bool, error) {
		v, err := enumParser(no, yes)(v)
		return v == yes, err
	})
}

func levelValue(field *slog.Level) flagValue {
	return newValue("debug|info|warn|error", field, func(v string) (l slog.Level, err error) {
		if v, err = enumParser("debug", "info", "warn", "error")(v); err == nil {
			err = l.UnmarshalText([]byte(v))
		}
		return l, err
	})
}

// joinStrings is [strings.Join] for words of any type.
func joinStrings[T ~string](words []T, separator string) string {
	names := make([]string, len(words))
	for i, w := range words {
		names[i] = string(w)
	}
	return strings.Join(names, separator)
}

// listValue accepts comma-separated values.
func listValue[T any](name string, field *[]T, parse func(string) (T, error)) flagValue {
	return newValue(name, field, func(v string) ([]T, error) {
		all := *field // a flag may be given more than once
		for text := range strings.SplitSeq(v, ",") {
			one, err := parse(strings.TrimSpace(text))
			if err != nil {
				return nil, err
			}
			all = append(all, one)
		}
		return all, nil
	})
}

// parseDestination accepts a queue or topic name.
func parseDestination(v string) (string, error) {
	if v == "" {
		return "", errors.New("the list has an empty name")
	}
	return parseQueueName(v)
}

func parsePointer(v string) (string, error) {
	if !strings.HasPrefix(v, "/") {
		return "", fmt.Errorf("%q is not a JSON pointer; write /name or /outer/inner, separated by commas", v)
	}
	return v, nil
}

// parseTrimmed removes the whitespace that pasting, or an env file with CRLF, adds to a value.
func parseTrimmed(v string) (string, error) { return strings.TrimSpace(v), nil }

const fixCosmosConnectionString = "Put its AccountEndpoint in COSMOS_ENDPOINT, and use an identity or put its " +
	"AccountKey in COSMOS_KEY"

// cosmosValue accepts an endpoint or a key. Its error does not quote the value, which has a secret.
func cosmosValue[T ~string](v string) (T, error) {
	lower := strings.ToLower(v)
	if strings.Contains(lower, "accountendpoint=") || strings.Contains(lower, "accountkey=") {
		return "", errors.New("this is a connection string. " + fixCosmosConnectionString)
	}
	return T(strings.TrimSpace(v)), nil
}

// parseConsumerName validates the name in every command, because a stray character changes every
// key.
func parseConsumerName(v string) (string, error) { return v, admission.Config{Consumer: v}.Validate() }

func addressOrOff(v string) (string, error) {
	if strings.EqualFold(v, healthOff) {
		return healthOff, nil
	}
	return v, nil
}
