package cosmosstore

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"github.com/orderworker/orderworker/internal/cosmos/query"
	"github.com/orderworker/orderworker/internal/cosmos/sqltext"
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// diagnose suggests why a predicate has failed at the service, or returns "". The service's own
// message is not shown, because it can quote values.
//
// The parser is consulted only after such a failure, so it cannot block a predicate that the
// service accepts.
func diagnose(predicate string) (problem string, malformed bool) {
	_, err := query.ParseCondition(sqltext.ConditionPrefix + "(" + predicate + ")")
	if e, ok := errors.AsType[*query.SyntaxError](err); ok {
		return cmp.Or(e.Rule, "it has a syntax error"), true
	}
	if e, ok := errors.AsType[*query.Unsupported](err); ok {
		return "it uses " + e.Feature + ", which the embedded emulator does not implement", false
	}

	return "", false
}

// predicateError returns the error for a query that has failed through a fault of the handler, or
// nil. Such an error does not open the store breaker.
func predicateError(predicate string, r result) error {
	if r.response.status != http.StatusBadRequest && r.response.status != http.StatusNotImplemented {
		return nil
	}

	problem, _ := diagnose(predicate)
	return fmt.Errorf("invalid query predicate: %w", &resultError{result: r, note: problem})
}

// conditionError returns the error for a failed patch if its condition explains the failure, or
// nil. caveat ends the description.
func conditionError(c worker.Change, r result, caveat string) error {
	if c.Condition == "" || r.response.status != http.StatusBadRequest {
		return nil
	}

	predicate, _ := storable.Predicate(c) // validated before it was sent
	problem, malformed := diagnose(predicate)
	if problem == "" {
		return nil
	}

	cause := &resultError{result: r, note: "in the condition, " + problem}
	if !malformed { // on Azure the condition is valid, and the document may yet change to fit the patch
		return uncertain(reason.InvalidEffects, cause,
			"The store rejected the patch of document %q (%v). Check the condition: %s. On Azure, check that the "+
				"paths and values match the stored document. Then try again.%s",
			c.ID, r.response, problem, caveat)
	}

	return &worker.UnstorableError{
		Reason: reason.InvalidEffects,
		Cause:  cause,
		Detail: fmt.Sprintf("The condition on document %q is invalid: %s. The store rejected it (%v). "+
			"Fix the handler, and try again.%s", c.ID, problem, r.response, caveat),
	}
}
