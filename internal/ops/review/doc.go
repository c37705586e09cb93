// Package review gives a dead letter its verdict, and acts on it.
//
// A [Reviewer] bases each [Verdict] on the message, the store and the queue's settings. The verdict
// decides which actions are offered and which need a warning. Inspecting only peeks and reads.
//
// # Actions
//
// Reprocess and Edit run the worker's pipeline in this process, and remove the dead letter once the
// message is committed. Resubmit sends an exact copy, and removes the dead letter once the copy has
// been seen. Discard only removes it. Before any effect, the message is archived and the action is
// written to the journal. If either fails, nothing is done.
//
// A crash between two steps leaves the dead letter in its queue. A second run finds the message
// applied or the copy sent, and only finishes the removal. Concurrent operators are safe: the
// message lock admits one, and the store applies a key once. A Reviewer is safe for concurrent use,
// but concurrent actions compete for the locks that reach a message.
//
// Service Bus cannot lock a dead letter by its sequence number, so an action locks all earlier ones
// too: see [queue.Locks]. Concurrent operators wait for each other's locks. An import or a restore
// has no dead letter to lock. Package placement keeps two corrections from applying one message
// under different keys, with or without a lock.
//
// # Plans
//
// A plan applies actions to many dead letters: see [Reviewer.Apply]. It counts a resubmitted copy
// that is dead-lettered again as a failure. A resumed plan does not run a message again that the
// handler has rejected. Reprocessing a message costs its lookups, its commit, an archive write, two
// journal entries and a placement.
//
// In any action on several messages, those that share a key, a session or a partition run in
// sequence order, and the others concurrently. If a message fails, or a plan leaves it out, the rest
// of its session waits. A message with nothing left to apply, such as a conflict, holds nothing back.
//
// A dead letter is overtaken if a later message of its session or partition is committed: see
// [Order]. The evidence is the inbox records of its partition, so a commit that has left no record is
// not seen. A plan that excludes overtaken dead letters checks again just before each step. That check
// is not part of the commit, so only stopping the workers rules out a race with them.
//
// Package amqpbroker retries throttled Service Bus requests, and then slows its peeks and locks.
// The review decodes messages itself, so those that the SDK cannot decode, such as messages with
// decimal properties, work like any other.
//
// # Corrections
//
// Once a message is corrected under another key or partition, its copies are applied only with an
// operator's confirmation. A copy has the same key, partition and content, whether it was
// resubmitted or repeated by the sender. A message with other content can still use the key.
//
// An unreadable message has no content to compare, so every dead letter with the same key or
// MessageId counts as its copy. If it has no key, so does every dead letter with the same body.
// With claims, a correction that failed counts too, because it may have made a call. A resubmitted
// message is treated like a corrected one, because its copy may still be in the queue.
//
// A list gives only the verdict under a message's own key. Plans and the view of one message also
// warn of its corrections: see [Reviewer.WithCorrections].
//
// # Output
//
// Any sender can choose a message's content. Output therefore escapes control characters and
// spreadsheet formulas, and a diff also escapes look-alike characters.
//
// # Ownership
//
// A message is not processed if another program dead-lettered it, or if the worker computed a
// different document ID. An absent record would prove nothing in either case.
//
// Workers record their program, document ID, partition and container on each dead letter, but
// Service Bus records none on those that it dead-letters itself. Such a message counts as this
// program's unless the manifest, the stored record or one of the oldest [queue.PageSize] dead
// letters points to another. If its owner is unclear, plans leave it out, and an action needs the
// operator's confirmation.
package review
