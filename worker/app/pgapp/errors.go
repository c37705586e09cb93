package pgapp

import (
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/orderworker/orderworker/internal/tokenerror"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// The SQLSTATE codes that have their own advice.
const (
	codeNoSchema   = "3F000"
	codeDenied     = "42501"
	codeNoObject   = "42704"
	codeDuplicate  = "42710"
	codeNoFunction = "42883"
	codeNoTable    = "42P01"
)

const (
	fixMigrate = "Run the program's migrate command."
	fixGrant   = "As the owner of the schema, run the program's migrate command with --grant and this role."
)

// codeOf returns the SQLSTATE of a server error, or "".
func codeOf(err error) string {
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
		return pg.Code
	}
	return ""
}

// storeError returns the store error for a statement on the pool, or nil. A bare network error
// would be taken for one of the broker.
func storeError(err error) error {
	switch code := codeOf(err); {
	case err == nil:
		return nil
	case code == codeNoSchema, code == codeNoTable:
		return &worker.MisconfiguredError{Cause: err, Fix: fixMigrate}
	case code == codeDenied:
		return &worker.MisconfiguredError{Cause: err, Fix: fixGrant}
	case tokenerror.Is(err):
		return &worker.UnavailableError{Cause: fmt.Errorf("%s. %s", tokenerror.Text(err), tokenerror.Fix)}
	}
	return &worker.UnavailableError{Cause: err}
}

func (postgres) Explain(v settings.Values, about string, err error) []driver.Finding {
	if err == nil {
		return nil
	}

	fix := "Correct this setting."
	if e, ok := errors.AsType[*worker.MisconfiguredError](err); ok {
		err, fix = e.Cause, e.Fix
	} else if e, ok := errors.AsType[*worker.UnavailableError](err); ok {
		err, fix = e.Cause, "Check POSTGRES_URL, network access and the server's status, then try again."
	}

	var found driver.Findings
	// pgx lists its attempts in lines.
	text := strings.Join(strings.Fields(strings.TrimPrefix(err.Error(), "pgstore: ")), " ")
	found.Add(driver.Fault, about, fix, "%s: %s", v.Place.Name, text)
	return found
}
