// Package bench compares the worker with hand-written SDK loops on the embedded emulators and on a
// PostgreSQL server. It contains only tests. The consumers that they run are in
// internal/fixture/bench.
//
// Wall-clock throughput depends on the machine, so make bench prints it and nothing asserts it. The
// tests assert round trips, request charges, and throughput ratios in the simulated time of
// testing/synctest, where computation is free. See docs/contributing/benchmarks.md.
//
// # Further workloads
//
// That page describes the workloads of the published table. These run only with LONG=1, or by name:
//
//   - create-1kb is create with 1 KB bodies.
//   - create-logged is create, and both sides log a line per message, as the worker does with
//     WORKER_LOG_FORMAT=text.
//   - change-upsert upserts a document without an inbox record.
//   - change-stale carries an outdated version.
//   - ignore stores nothing.
//   - session-replace and session-outbox are change-replace and outbox-1 in sessions of 100.
//   - pg-million is pg-queue with a million inbox records, against the same worker with a thousand.
//   - memory fails if the worker's live heap grows by 4 MiB between 50,000 and 200,000 messages. It
//     takes a few minutes.
package bench
