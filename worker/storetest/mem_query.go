package storetest

import (
	"context"
	"fmt"
	"slices"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
	"github.com/orderworker/orderworker/internal/cosmos/query"
	"github.com/orderworker/orderworker/internal/cosmos/sqltext"
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// The limits of cosmosstore.
const (
	maxQueryDocuments = 1000
	maxQueryBytes     = 4 << 20
)

// Query implements [worker.QueryStore]. It fails if the result exceeds 1,000 documents or 4 MiB.
func (m *Mem) Query(ctx context.Context, partition, predicate string, args []any) (worker.QueryResult, error) {
	condition, parameters, err := parseQuery(predicate, args)
	if err != nil {
		return worker.QueryResult{}, fmt.Errorf("storetest.Mem cannot evaluate the predicate: %w", err)
	}

	if err := m.lock(ctx); err != nil {
		return worker.QueryResult{}, err
	}
	defer m.mu.Unlock()

	result := worker.QueryResult{Calls: 1, Charge: 3}
	size := 0
	for _, id := range m.idsLocked(partition) {
		e := m.entityLocked(entityKey{partition, id})
		if e.matches(id, condition, parameters) {
			e.Content = withID(e.Content, id)
			result.Documents = append(result.Documents, worker.Read{ID: id, State: e.State})
			size += len(e.Content)
		}
	}

	if len(result.Documents) > maxQueryDocuments || size > maxQueryBytes {
		return worker.QueryResult{}, fmt.Errorf(
			"%w: it matches more than %d documents or %d MiB; narrow it",
			worker.ErrQueryTooLarge, maxQueryDocuments, maxQueryBytes>>20)
	}

	return result, nil
}

// parseQuery parses a predicate and its arguments as cosmosstore would send them.
func parseQuery(predicate string, args []any) (query.Condition, map[string]any, error) {
	predicate, sent, err := sqltext.Query(predicate, args)
	if err != nil {
		return query.Condition{}, nil, err
	}

	parameters := map[string]any{}
	for _, p := range sent {
		if parameters[p.Name], err = jsondoc.Parse(p.Value); err != nil {
			return query.Condition{}, nil, err
		}
	}

	condition, err := parsePredicate(predicate)
	return condition, parameters, err
}

func parsePredicate(predicate string) (query.Condition, error) {
	return query.ParseCondition(sqltext.ConditionPrefix + "(" + predicate + ")")
}

// idsLocked returns the sorted IDs in a partition, including those of deleted documents.
func (m *Mem) idsLocked(partition string) []string {
	var ids []string
	for key := range m.entities {
		if key.partition == partition {
			ids = append(ids, key.id)
		}
	}
	for _, d := range m.documents {
		if d.key.partition == partition {
			ids = append(ids, d.key.id)
		}
	}

	slices.Sort(ids)
	return slices.Compact(ids)
}

// conditionOf parses the condition of a change. Without one, the result matches every document.
func conditionOf(c worker.Change) (query.Condition, error) {
	predicate, err := storable.Predicate(c)
	if err != nil || c.Condition == "" {
		return query.Condition{}, err
	}

	condition, err := parsePredicate(predicate)
	if err != nil {
		return query.Condition{}, storable.Never(reason.InvalidEffects,
			"storetest.Mem cannot evaluate the condition on %q: %v.", c.ID, err)
	}

	return condition, nil
}

// checkCondition returns an error if a patch has a condition that e does not meet.
func checkCondition(c worker.Change, e entity) error {
	condition, err := conditionOf(c)
	if err == nil && c.Condition != "" && !e.matches(c.ID, condition, nil) {
		return &worker.StateMovedError{Document: c.ID, Cause: worker.ErrConditionFailed}
	}

	return err
}

// matches reports whether the document exists and meets a condition.
func (e entity) matches(id string, condition query.Condition, parameters map[string]any) bool {
	doc, err := jsondoc.ParseObject(e.Content)
	if err != nil {
		return false
	}

	doc.Set(storable.MemberID, id)
	doc.Set("_etag", e.ETag)

	return condition.Matches(doc, parameters)
}

// withID adds the id member to a valid JSON object, without rounding its numbers.
func withID(content []byte, id string) []byte {
	return parseObject(content).with(storable.MemberID, jsonString(id)).encode()
}
