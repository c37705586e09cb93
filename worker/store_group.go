package worker

import (
	"context"
	"fmt"
)

// A GroupStore is a [Store] that supports [Config.GroupCommit].
type GroupStore interface {
	// NewGroup returns an empty group, without I/O. It returns nil unless outer, the store that the
	// worker was given, is the receiver. A group does not call [Store.Commit], so it would bypass a
	// wrapper that inherits this method by embedding. A wrapper opts in with its own NewGroup.
	NewGroup(outer Store) Group
}

// A Group combines the commits of several messages in one partition into one transaction. It is
// used by one goroutine at a time, and may be dropped without a commit.
type Group interface {
	// Add appends c, or returns nil and leaves the group unchanged. It writes nothing. The result
	// holds every document that the group has read, as its commits so far would leave it. The next
	// commit must have read these versions. The ETag of a changed document is a placeholder.
	Add(ctx context.Context, c Commit) *Snapshot
	// Commit makes one attempt to apply all commits atomically, provided that the documents they
	// read from the store are unchanged and that none has an inbox record yet. An error means that
	// the write may have been applied, or may still be. Otherwise Outcome.Created reports whether
	// it was, and Outcome.Blocking is set if one of the messages may be a duplicate.
	Commit(ctx context.Context) (Outcome, error)
}

// groupStoreOf returns s if c uses group commit, and otherwise nil.
func groupStoreOf(c Config, s Store) (GroupStore, error) {
	if !c.GroupCommit || c.Sessions || c.Claim.Lease > 0 {
		return nil, nil
	}

	groups, ok := s.(GroupStore)
	if !ok || groups.NewGroup(s) == nil {
		return nil, &FieldError{Field: "GroupCommit", Problem: fmt.Sprintf(
			"group commit would bypass the Commit method of %T: implement worker.GroupStore on that type, "+
				"or turn group commit off", s)}
	}
	return groups, nil
}
