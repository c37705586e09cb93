// Package txmodel checks the engine's use of a worker.TxStore in generated scenarios.
//
// Real sockets cannot run in simulated time, so its tests put real workers and committers on the
// Service Bus emulator and an in-memory database with PostgreSQL's locks and failures. The store on
// that database follows pgstore, and passes the same contract.
//
// The scenarios have:
//
//   - Programs with open and queued work, swallowed errors, violated constraints and outgoing
//     messages. They reject, ignore, fail and hang after the work. They make calls and Once steps
//     before and inside the transaction, and their reconcilers use it.
//   - Messages, sessions and HTTP requests on two or three replicas, with duplicates, conflicts,
//     poison messages and deferral.
//   - Lock timeouts, serialization failures, connections that are lost before or after a commit,
//     late commits, outages, kills, frozen replicas, restarts, and manifest migrations of the
//     consumer or partition.
//
// The checks require:
//
//   - A key's work is committed once with its messages, or its dead letter has a documented reason.
//   - No update is lost, and only a takeover repeats a call.
//   - No transaction is left open or waits for the circuit breaker, and nothing starves.
package txmodel
