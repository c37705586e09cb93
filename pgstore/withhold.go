package pgstore

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/orderworker/orderworker/worker"
)

// The text of an error ends up in logs and dead letters, so it must not quote a message's data.

// unencodable matches the text with which pgx quotes an argument that does not fit its parameter.
var unencodable = regexp.MustCompile(`failed to encode args\[(\d+)\]`)

// outOfRange matches the end of that text if the argument has the right type.
var outOfRange = regexp.MustCompile(`than (maximum|minimum) value for \w+$`)

// An argumentError replaces the error for an argument that pgx cannot encode.
type argumentError struct {
	index      string
	outOfRange bool
}

func (e *argumentError) Error() string {
	return fmt.Sprintf("pgstore: args[%s] does not fit the type of its parameter", e.index)
}

func (e *argumentError) Is(target error) bool {
	return e.outOfRange && target == worker.ErrInvalidValue
}

const invalidValueMessage = "a value is invalid for its type or column"

// withholdValues returns the error of a statement without the values that it may quote.
func withholdValues(err error) error {
	if err == nil {
		return nil
	}

	if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
		withholdMessage(pg)
	}
	if match := unencodable.FindStringSubmatch(err.Error()); match != nil {
		return &argumentError{index: match[1], outOfRange: outOfRange.MatchString(err.Error())}
	}
	return err
}

// withholdMessage moves the message of a data exception to its detail, which is not part of its text.
func withholdMessage(pg *pgconn.PgError) {
	if classOf(pg) == classDataException && pg.Message != invalidValueMessage {
		pg.Detail = strings.TrimSpace(pg.Message + "\n" + pg.Detail)
		pg.Message = invalidValueMessage
	}
}
