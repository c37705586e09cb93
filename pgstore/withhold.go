package pgstore

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// The text of an error ends up in logs and dead letters, so it must not quote a message's data.

// unencodable matches the text with which pgx quotes an argument that does not fit its parameter.
var unencodable = regexp.MustCompile(`failed to encode args\[(\d+)\]`)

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
		return fmt.Errorf("pgstore: args[%s] does not fit the type of its parameter", match[1])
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
