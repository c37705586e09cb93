// Package model holds the model-based test of the engine.
//
// A seed generates a scenario: handlers, features, traffic and faults. Real workers, HTTP routes
// and operator tools run it against the emulators in simulated time. Half of the scenarios focus on
// one kind of race, such as late writes or copies that arrive during a slow call. Features that a
// focus does not need stay random.
//
// The history of a run is judged twice, by code that shares nothing with the engine.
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
//     that is added to any scenario has one file, with its expectations: conversation, crash,
//     finer, lifetime, overlap, overtaken, rush, sale, stall, steps, stopped, throughput,
//     unclaimed, unprotected, unstorable, webhook, whole.
//   - What runs it: world, arrival, replica, handler, reconcile, provider, client, http, operator,
//     erasure, incident, migration, quiet.
//   - Its history: observation, stored, saved, report.
//   - What judges it: verdict, the safety files and the expect files. selftest tests those.
package model
