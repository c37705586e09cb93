package cosmosdb

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
)

// ending is how a request ends on the wire.
type ending int

const (
	sent    ending = iota
	dropped        // the connection is dropped
	silent         // nothing is sent until the client cancels
	aborted        // the account was closed
)

// outcome is the result of serving a request.
type outcome struct {
	ending   ending
	reply    reply
	activity string
	// condition selects the in-process error for a dropped connection: StreamReset,
	// ConnectionRefused, or "" for io.EOF.
	condition string
}

// serve authenticates and executes a request, injecting faults before and after. Cancelling ctx
// only ends a Silence fault.
func (a *Account) serve(ctx context.Context, req *request) outcome {
	activity := a.activity(req)
	a.resolveRIDs(req)
	if r := a.authenticate(req, time.Now()); r != nil {
		return a.finish(req, activity, *r)
	}
	if o := a.applyFault(ctx, req, fault.Before, activity, reply{}); o != nil {
		return *o
	}

	r, alive := a.perform(req, activity)
	if !alive {
		return outcome{ending: aborted}
	}
	if o := a.applyFault(ctx, req, fault.After, activity, r); o != nil {
		return *o
	}

	return outcome{reply: r, activity: activity}
}

// finish records and returns a response for a request that was not executed.
func (a *Account) finish(req *request, activity string, r reply) outcome {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.record(req, activity, r, nil)
	return outcome{reply: r, activity: activity}
}

// perform executes the request atomically. If the account is closed, it does nothing and alive is
// false.
func (a *Account) perform(req *request, activity string) (r reply, alive bool) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.isClosed {
		return reply{}, false
	}

	var writes []history.Write
	r, writes = a.dispatch(req)
	if c := a.findContainer(req.database(), req.container()); c != nil && req.entity() != "" {
		if r.session == "" {
			r.session = c.session()
		}
		r = withContentPath(req, r, c)
	}

	a.record(req, activity, r, writes)
	return r, true
}

// dispatch routes the request to its handler and returns the response and any document writes.
func (a *Account) dispatch(req *request) (r reply, writes []history.Write) {
	if req.isData() && a.denied != nil {
		return errorReply(a.denied.status, a.denied.substatus,
			"the identity has no data plane role that allows this on the account"), nil
	}
	if action := a.missingAction(req); action != "" {
		return errorReply(http.StatusForbidden, substatusActionDenied,
			"the principal does not have required RBAC permissions to perform action ["+action+"]"), nil
	}
	if req.resource != accountResource {
		if r := a.checkHeadersLocked(req); r != nil {
			return *r, nil
		}
	}

	switch req.resource {
	case accountResource:
		return a.readAccount(req), nil
	case partitionDelete:
		return a.unsupportedLocked(req, "the deletion of all documents of a partition key"), nil
	case documentFeed, documentResource:
		return a.serveWithinBudget(req)
	case databaseFeed, databaseResource, containerFeed, containerResource, offerFeed, offerResource:
		return a.serveManagement(req), nil
	case rangeFeed:
		return a.readRanges(req), nil
	default:
		return a.unsupportedLocked(req, "the path "+req.path), nil
	}
}

// unsupportedLocked records the use of an unimplemented feature and returns a 501 response.
func (a *Account) unsupportedLocked(req *request, feature string) reply {
	entry := req.method + " " + req.path + ": " + feature
	a.refusals = append(a.refusals, entry)
	if a.opts.OnRefusal != nil {
		a.opts.OnRefusal(entry)
	}
	r := errorReply(http.StatusNotImplemented, 0, "the embedded Cosmos DB does not implement "+feature)
	a.opts.History.Add(
		history.Event{Op: history.RefusedByCosmos, Entity: req.entity(), Key: req.key, Status: r.status, Error: feature})
	return r
}

// record adds a completed request to the history.
func (a *Account) record(req *request, activity string, r reply, writes []history.Write) {
	e := history.Event{
		Op:        req.op,
		Entity:    req.entity(),
		Key:       req.key,
		Status:    r.status,
		Substatus: r.substatus,
		Charge:    r.charge,
		Activity:  activity,
		Error:     r.message,
		Writes:    writes,
		Effect: r.status/100 == 2 && isWrite(req) &&
			(len(writes) > 0 || r.status != http.StatusMultiStatus && !isReadOnlyBatch(req)),
	}
	if req.op == history.ExecuteBatch {
		e.RolledBack = r.status == http.StatusMultiStatus && !e.Effect && !isReadOnlyBatch(req)
		for _, w := range writes {
			if w.Created {
				e.Documents = append(e.Documents, w.ID)
			}
		}
	}

	if key, ok, err := parsePartitionKey(req.header.Get(keyHeader)); ok && err == nil && req.isData() {
		e.Partition = key.display()
	}

	a.opts.History.Add(e)
}

// isWrite reports whether the request changes state when it succeeds.
func isWrite(req *request) bool {
	switch req.op {
	case history.ReadAccount,
		history.ReadDocument,
		history.QueryDocuments,
		history.ReadChangeFeed,
		history.ReadContainer:
		return false
	}
	return req.method != http.MethodGet && !req.isQuery()
}

// activity returns the request's activity ID, or generates one.
func (a *Account) activity(req *request) string {
	if id := req.header.Get("x-ms-activity-id"); id != "" {
		return id
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.activityIDs++
	return fmt.Sprintf("00000000-0000-0000-0000-%012x", a.activityIDs)
}
