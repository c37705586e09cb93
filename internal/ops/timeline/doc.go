// Package timeline finds out what happened to a key. It only peeks and reads.
//
// A [Tracer] follows one key through the queues, the journal and the store. A [Follower] adds the
// causes and effects of its record, and gathers the [History] of a partition.
//
// The three views share one scan of each queue, and take a message's [State] from the same functions,
// so they agree about it. A flow queries a source's journal only for the messages that it has not
// found elsewhere, and for the commits that an operator may have made.
//
// Two kinds of ID do not lead to a key, so a lookup searches the newest records of the given
// partition for them. One is the MessageId of a committed message whose key is another value. The
// other is an outgoing MessageId that is a UUID or begins with "~message-sha256.". The latter is
// also found without a partition while it is in an outbox or a queue, or if it is its receiver's
// key.
package timeline
