package cosmosstore

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// ParseConnectionString returns the endpoint and the key in a Cosmos DB connection string.
//
// Deprecated: Set Options.Endpoint and Options.Credential, or Options.Key.
func ParseConnectionString(s string) (endpoint string, key Key, err error) {
	for part := range strings.SplitSeq(s, ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(part), "=")
		switch strings.ToLower(name) {
		case "accountendpoint":
			endpoint = value
		case "accountkey":
			key = Key(value)
		}
	}

	if endpoint == "" || key == "" {
		return "", "", errors.New("cosmosstore: a connection string needs AccountEndpoint and AccountKey")
	}

	return endpoint, key, nil
}

// Total returns how long a message can be redelivered.
//
// Deprecated: [Store.Check] compares this with the TTL of inbox records.
func (l Lifetime) Total() time.Duration { return l.total() }

// String describes the lifetime.
//
// Deprecated: Format the fields.
func (l Lifetime) String() string {
	return fmt.Sprintf("%v (locks %v x %d, time to live %v, review %v)",
		l.total(), l.Lock, l.Deliveries, l.TimeToLive, l.Review)
}

// String returns the name of the severity.
//
// Deprecated: Convert the value to a string.
func (s Severity) String() string { return string(s) }

// String returns the finding as one line.
//
// Deprecated: Format the fields.
func (f Finding) String() string { return fmt.Sprintf("%s: %s. %s", f.Severity, f.Text, f.Fix) }
