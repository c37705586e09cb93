package page

import (
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/ops/review"
)

// selection holds the list's non-empty query parameters.
type selection map[string]string

// selectionNames are the query parameters of the list. "from" is the page's first sequence number,
// and "back" lists those of the preceding pages, because a queue cannot be peeked backwards.
var selectionNames = [...]string{
	"text", "verdict", "reason", "age", "session", "overtaken", "difference", "key", "after", "before", "from", "back",
}

// ageChoices are the values and labels of the age filter.
var ageChoices = [...][2]string{
	{"<1h", "in the last hour"}, {"<24h", "in the last day"}, {"<168h", "in the last week"},
	{">1h", "over an hour ago"}, {">24h", "over a day ago"}, {">168h", "over a week ago"},
}

// overtakenChoices are the values and labels of the filter for overtaken dead letters.
var overtakenChoices = [...][2]string{
	{"yes", "yes"}, {"no", "no"}, {"unknown", "unknown"}, {"no,unknown", "no or unknown"},
}

// readSelection parses and validates the list's filter.
func readSelection(values url.Values) (selection, review.Filter, error) {
	s, now := selection{}, time.Now()
	for _, name := range selectionNames {
		if v := values.Get(name); v != "" {
			s[name] = v
		}
	}

	ok := true
	number := func(name string) (n int64) {
		if text := s[name]; text != "" {
			var err error
			n, err = strconv.ParseInt(text, 10, 64)
			ok = ok && err == nil
		}
		return n
	}

	f := review.Filter{Text: s["text"], Key: s["key"], FirstSequence: number("from")}
	if after, before := number("after"), number("before"); before > 0 {
		f.After = time.Unix(after, 0)
		f.Before = time.Unix(before, 0)
	}
	if age := s["age"]; age != "" {
		d, err := time.ParseDuration(age[1:])
		ok = ok && err == nil
		if age[0] == '<' {
			f.After = now.Add(-d)
		} else {
			f.Before = now.Add(-d)
		}
	}

	if s["verdict"] != "" {
		state, known := review.ParseState(s["verdict"])
		f.States = []review.State{state}
		f.PreferStates = true // as the counts do
		ok = ok && known
	}
	if s["reason"] != "" {
		f.Reasons = []string{s["reason"]}
	}
	if s["session"] != "" {
		f.Sessions = []string{s["session"]}
	}

	if s["overtaken"] != "" {
		for text := range strings.SplitSeq(s["overtaken"], ",") {
			answer, err := review.ParseOvertaken(text)
			f.Overtaken = append(f.Overtaken, answer)
			ok = ok && err == nil
		}
	}
	if s["difference"] != "" {
		paths, err := review.ParsePaths(s["difference"])
		f.DiffersOnlyAt = paths
		f.DiffersAtAll = true // as the counts do
		ok = ok && err == nil
	}

	if !ok {
		return nil, f, badRequest("The filter in the address is invalid.")
	}

	return s, f, nil
}

// With returns the query for the first page, changed by name and value pairs. An empty value
// removes the parameter.
func (s selection) With(pairs ...string) string {
	values := url.Values{}
	for name, v := range s {
		values.Set(name, v)
	}

	values.Del("from")
	values.Del("back")

	for pair := range slices.Chunk(pairs, 2) {
		values.Del(pair[0])
		if pair[1] != "" {
			values.Set(pair[0], pair[1])
		}
	}

	return "?" + values.Encode()
}

// maxBack limits the length of a URL. Before that many pages, Previous leads to the first page.
const maxBack = 100

// Next returns the URL query for the next page, which starts at a sequence number.
func (s selection) Next(from int64) string {
	back := strings.Fields(s["back"] + " " + s["from"])
	return s.With("from", strconv.FormatInt(from, 10), "back", strings.Join(back[max(0, len(back)-maxBack):], " "))
}

// Previous returns the URL query for the previous page.
func (s selection) Previous() string {
	back := strings.Fields(s["back"])
	if len(back) == 0 {
		return s.With()
	}
	return s.With("from", back[len(back)-1], "back", strings.Join(back[:len(back)-1], " "))
}
