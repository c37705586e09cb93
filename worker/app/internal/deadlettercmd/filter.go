package deadlettercmd

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/orderworker/orderworker/internal/messagejson"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
)

// bindFilter adds the flags that select dead letters.
func bindFilter(flags *pflag.FlagSet, s *review.Filter) {
	add := func(name string, k pflag.Value, meaning string) { flags.Var(nonEmpty{k}, name, meaning) }
	add("verdict", flagvalue.List("verdicts", &s.States, parseVerdict),
		"only these verdicts, or codes from JSON output: "+cli.Join(review.States(), ", "))
	add("reason", repeatedValue(&s.Reasons),
		"only this dead-letter reason, such as MaxDeliveryCountExceeded or (none); may be repeated")
	add("message-id", repeatedValue(&s.MessageIDs), "only those with this MessageId; may be repeated")
	add("session", repeatedValue(&s.Sessions), "only those with this session ID; may be repeated")
	add("overtaken", flagvalue.List("answers", &s.Overtaken, review.ParseOvertaken),
		"select by whether a later message of the session or partition is committed: yes, no, unknown")
	add("differs-only-at", pathsValue(&s.DiffersOnlyAt),
		"only conflicts that differ at no other paths than these, such as /sentAt,/meta/traceId")
	add("text", flagvalue.String(&s.Text), "only those with this text in an ID, a property or the body, ignoring case")
	add("before", flagvalue.New("time", &s.Before, earliest(&s.Before, parseTimestamp)),
		"only those enqueued before this time, such as 2026-03-01T12:00:00Z")
	add("older-than", flagvalue.New("duration", &s.Before, earliest(&s.Before, parseAgo)),
		"only those older than this, such as 24h or P7D")
	add("since", flagvalue.New("duration", &s.After, parseAgo), "only those enqueued within this time, such as 2h")
	add("from-sequence", flagvalue.New("int", &s.FirstSequence, parseSequence), "lowest sequence number")
	add("to-sequence", flagvalue.New("int", &s.LastSequence, parseSequence), "highest sequence number")
}

func parseVerdict(text string) (review.State, error) {
	state, ok := review.ParseState(text)
	if !ok {
		return "", fmt.Errorf("%q is not one of %s", text, cli.Join(review.States(), ", "))
	}
	return state, nil
}

// nonEmpty rejects an empty value, so an unset shell variable cannot select everything.
type nonEmpty struct{ pflag.Value }

func (v nonEmpty) Set(text string) error {
	if text == "" {
		return errors.New("the value is empty. Set one, or omit the flag to select all")
	}
	return v.Value.Set(text)
}

// repeatedValue is a repeatable string flag whose values may contain commas.
func repeatedValue(field *[]string) pflag.Value {
	return flagvalue.New("string", field, func(v string) ([]string, error) { return append(*field, v), nil })
}

// pathsValue is a repeatable flag that takes paths as the list prints them.
func pathsValue(field *review.Paths) pflag.Value {
	return flagvalue.New("paths", field, func(v string) (review.Paths, error) {
		paths, err := review.ParsePaths(v)
		return append(*field, paths...), err
	})
}

// parseAgo parses a duration and subtracts it from the current time.
func parseAgo(v string) (time.Time, error) {
	d, err := messagejson.ParseDuration(v)
	if err == nil && d < 0 {
		err = fmt.Errorf("%q is in the future. Use a positive duration, such as 2h", v)
	}
	return time.Now().Add(-d), err
}

func parseTimestamp(v string) (time.Time, error) {
	for _, layout := range []string{
		time.RFC3339, "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05 UTC", time.DateOnly,
	} {
		if t, err := time.Parse(layout, v); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time such as 2026-03-01T12:00:00Z", v)
}

// earliest lets two flags share an upper bound, so that the second never widens the selection.
func earliest(bound *time.Time, parse func(string) (time.Time, error)) func(string) (time.Time, error) {
	return func(v string) (time.Time, error) {
		t, err := parse(v)
		if !bound.IsZero() && bound.Before(t) {
			t = *bound
		}
		return t, err
	}
}

func parseSequence(v string) (int64, error) {
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("%q is not a sequence number; list shows them", v)
	}
	return n, nil
}

// parseSequences parses sequence number arguments. It returns nil if there are none.
func parseSequences(args []string) (map[int64]bool, error) {
	var numbers map[int64]bool
	for _, text := range args {
		n, err := parseSequence(text)
		if err != nil {
			return nil, cli.WithCode(cli.ExitUsage, err)
		}
		if numbers == nil {
			numbers = map[int64]bool{}
		}
		numbers[n] = true
	}
	return numbers, nil
}
