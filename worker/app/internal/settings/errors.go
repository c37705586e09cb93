package settings

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
)

// A settingError is a configuration error. The variable name may be empty.
type settingError struct{ env, text string }

// Error names the variable first.
func (e settingError) Error() string {
	if e.env == "" {
		return e.text
	}
	return e.env + ": " + e.text
}

// errorList collects configuration errors.
type errorList []settingError

func (l *errorList) add(wrong bool, env, format string, args ...any) {
	if wrong {
		*l = append(*l, settingError{env, fmt.Sprintf(format, args...)})
	}
}

// join returns one error that lists all.
func (l errorList) join() error {
	var items strings.Builder
	for _, e := range l {
		items.WriteString("\n  - " + e.Error())
	}

	return fmt.Errorf("invalid configuration, %s:%s", textfmt.Count(len(l), "error"), &items)
}

// addNew keeps only the first error for each variable, which is the closest to the cause.
func addNew(known, more errorList) errorList {
	for _, e := range more {
		if !slices.ContainsFunc(known, func(k settingError) bool { return k.env == e.env }) {
			known = append(known, e)
		}
	}
	return known
}

// notCausedBy removes the errors that name a refused setting. Its value was not applied, so the
// checks took it for unset. A check must therefore name each setting that would satisfy it.
func (l errorList) notCausedBy(refused errorList) errorList {
	return slices.DeleteFunc(l, func(e settingError) bool {
		named := variableName.FindAllString(e.text, -1)
		return slices.ContainsFunc(refused, func(r settingError) bool { return slices.Contains(named, r.env) })
	})
}

var variableName = regexp.MustCompile(`\w+`)

// errorsByVariable splits a validation error and attributes each part to its variable.
func errorsByVariable(err error) errorList {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var all errorList
		for _, e := range joined.Unwrap() {
			all = append(all, errorsByVariable(e)...)
		}
		return all
	}
	if e, ok := errors.AsType[*worker.FieldError](err); ok {
		return errorList{{workerVariables[e.Field], e.Problem}}
	}
	if e, ok := asCosmosError(err); ok {
		return errorList{e}
	}
	if err != nil {
		return errorList{{"", err.Error()}}
	}

	return nil
}

// workerVariables maps the fields of the worker and of admission to the variables that set them.
var workerVariables = map[string]string{
	"Concurrency":            "WORKER_CONCURRENCY",
	"LockDuration":           "WORKER_LOCK_DURATION",
	"MaxDeliveryCount":       "WORKER_MAX_DELIVERY_COUNT",
	"SessionIdle":            "WORKER_SESSION_IDLE",
	"StopSessions":           "WORKER_SESSION_ON_FAILURE",
	"HandlerTimeout":         "WORKER_HANDLER_TIMEOUT",
	"StoreTimeout":           "WORKER_STORE_TIMEOUT",
	"DrainTimeout":           "WORKER_DRAIN_TIMEOUT",
	"Retry.Attempts":         "WORKER_RETRY_ATTEMPTS",
	"Retry.Base":             "WORKER_RETRY_BASE",
	"Retry.HoldFor":          "WORKER_RETRY_HOLD",
	"Retry.MaxLocked":        "WORKER_RETRY_MAX_LOCKED",
	"RateLimit":              "WORKER_RATE_LIMIT",
	"SessionMaxCrashes":      "WORKER_SESSION_MAX_CRASHES",
	"Retry.Spread":           "WORKER_RETRY_SPREAD",
	"Breaker.Failures":       "WORKER_BREAKER_FAILURES",
	"Breaker.ProbeBase":      "WORKER_BREAKER_PROBE_BASE",
	"Watchdog.Silence":       "WORKER_WATCHDOG_SILENCE",
	"Watchdog.Stuck":         "WORKER_WATCHDOG_STUCK",
	"Watchdog.NotReceiving":  "WORKER_WATCHDOG_NOT_RECEIVING",
	"Outbox.MaxMessageBytes": "WORKER_MESSAGE_MAX_BYTES",
	"Outbox.SweepEvery":      "WORKER_OUTBOX_EVERY",
	"Outbox.SweepAfter":      "WORKER_OUTBOX_AFTER",
	"Consumer":               "WORKER_CONSUMER",
	"KeySource":              "WORKER_KEY",
	"Partition":              "WORKER_PARTITION",
	"Body":                   "WORKER_BODY_MAX_BYTES",
	"CloudEventData":         "WORKER_CLOUDEVENT_DATA",
	"UnwrapJSONString":       "WORKER_UNWRAP_STRINGS",
	"Envelope":               "WORKER_ENVELOPE",
	"Form":                   "WORKER_HASH_FORM",
	"Ignore":                 "WORKER_HASH_IGNORE",
	"Only":                   "WORKER_HASH_ONLY",
}
