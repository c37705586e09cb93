package deadletter

import "strings"

// Erase is the action that removes a key's or a partition's stored content. See package erasure.
const Erase Action = "erase"

// An ArchiveKey is the parsed name of an archived message or outbox in the store.
type ArchiveKey struct {
	// ID is [Entry.Archive].
	ID     string
	Outbox bool
	// Own is false if another source has archived it.
	Own bool
}

// ParseArchiveKey returns false for a placement, and for a kind that this release does not know.
func (r *Reviewer) ParseArchiveKey(key string) (ArchiveKey, bool) {
	id, rest, _ := strings.Cut(key, ".")
	name, _, _ := strings.Cut(rest, "-")
	kind := archiveKind(name)

	parsed := ArchiveKey{ID: id, Outbox: kind == outboxArchive, Own: key == r.archiveKey(kind, id)}
	return parsed, kind == messageArchive || kind == outboxArchive
}
