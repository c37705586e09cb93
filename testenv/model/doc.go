// Package model holds the model-based test of the engine.
//
// A seed generates a scenario: handlers, features, traffic and faults. Real workers, HTTP routes
// and operator tools run it against the emulators in simulated time. Half of the scenarios focus on
// one kind of race, such as late writes or copies that arrive during a slow call. Features that a
// focus does not need stay random.
//
// The history of a run is judged twice, by code that shares nothing with the engine.
//
// # Scenarios
//
// The programs use:
//
//   - Typed handlers; Read, ReadUnprotected, Query, and Load and Save with undeclared members and
//     arrays; every kind of change.
//   - Outgoing and scheduled messages, replies and their replay, and timeouts that go to the
//     program's own queue.
//   - Idempotency keys, reconcilers, and a rejection after a charge.
//   - Once steps that fail, hang, time out, lose their connection, take seconds, nest, run
//     concurrently, fall back or are skipped. Under AtMostOnce they fail with arbitrary errors, also
//     beside replicas that still have Intervene.
//   - One run that takes minutes, also while its copies arrive.
//
// The traffic has:
//
//   - Messages, and sessions that continue or stop at a dead letter.
//   - Requests through workerhttp with retries on any replica, and a request that cannot be stored.
//   - Duplicates, and keys that are reused with other content or in another partition.
//   - A time to live that ends during a wait.
//   - A rush from a distant broker, which is received ahead.
//   - A message that kills the process before, in or after a call, or in a reconciler, also in a
//     session.
//
// The world has:
//
//   - Default and shared partitions; embedded and separate inbox records, also mixed with
//     WithoutRecord.
//   - Lost responses, late writes, and outages of up to 35 minutes, also at the moment of a charge.
//   - An outage of the provider that pauses a step, under a backlog of mixed messages.
//   - Kills, graceful stops under load, and a hung dependency beside healthy routes.
//   - Duplicate detection, expiry of documents and records, and replicas with different opt-ins.
//   - Manifest migrations of the consumer, key and partition, also with calls in doubt, and dead
//     letters and requests that outlast their overlap. Changed copies follow a change of the key.
//   - An operator who reprocesses, resolves, resubmits, edits, imports, discards, restores, lists
//     and closes claims, and erases. The operator also reprocesses and imports in bulk.
//
// In a third of the scenarios, replicas are whole programs: the run command of package app, with
// its settings, its HTTP server and its order of stopping. The others are built from worker and
// workerhttp, and only they get concurrent requests with one key. The operator is built from the
// packages behind the commands. docs/contributing/tests.md lists what is not generated.
//
// # Safety
//
// The oracle knows the handlers, their deployment and the history, but not the scenario's faults.
// Any violation of these rules fails any run:
//
//   - Every commit does what a sequential model does. The emulators record the order of commits, so
//     the oracle needs no search for a serial order: it checks that this order is one.
//   - A key is committed once, and no other attempt replaces its record.
//   - Every message is settled. A completion, rejection or conflict has a place in the serial order,
//     and the places of a session ascend.
//   - Exactly the committed messages are sent, and a response is that of the key's commit.
//   - No other attempt replaces a claim before its lease ends.
//   - A call through Once follows its stored intent, and the claim remembers it.
//   - A claimed call is repeated only by TakeOver, while the store does not know its result, and with
//     the same idempotency key.
//
// A call needs no dead letter if the broker has discarded its message on expiry. Only claims list
// with --all shows that claim.
//
// # Expectations
//
// The checker judges a safe history by what users expect as well: deadlines, that a dead letter or a
// doubt was necessary, that an operator is shown every uncommitted call, and that nothing is left
// behind. Seeds 1 to 360 must meet all of that. Of the other seeds, one in 1,000 may miss something,
// because rules for every rare coincidence of faults would be a second engine. So read a miss, but
// do not add a rule that excuses it.
//
// # Examining a failure
//
// Goroutine scheduling and retry jitter are not seeded, so a seed repeats its scenario but not its
// run. A seed that fails or misses therefore saves its history, as a story in a .txt file and whole
// in a .jsonl file. Judge a change to the checks on that file, and a change to the engine on reruns:
//
//	make model HISTORY=history-42-123.jsonl
//	go test ./testenv/model -run TestEngine -seed 42 -seeds 1 -count 20
//
// The flag -only selects the seeds whose printed scenario matches a regular expression, such as
// 'restarts:true.*whole:true'.
//
// # Files
//
//   - The specification: model, lines.
//   - What a seed generates: scenario, program, message, focus, group, layout, perkey. A feature
//     that is added to any scenario has one file, with its expectations: atmostonce, conversation,
//     crash, finer, lifetime, outage, overlap, overtaken, rush, sale, stall, steps, stopped,
//     throughput, unclaimed, unprotected, unstorable, webhook, whole.
//   - What runs it: world, arrival, replica, handler, reconcile, provider, client, http, operator,
//     bulk, erasure, incident, migration, quiet.
//   - Its history: observation, stored, saved, report.
//   - What judges it: verdict, the safety files and the expect files. selftest tests those.
package model
