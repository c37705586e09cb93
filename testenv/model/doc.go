// Package model holds the model-based test of the engine.
//
// A seed generates a scenario: handlers, features, traffic and faults. Real workers, HTTP routes
// and operator tools run it against the emulators in simulated time. A sequential model that shares
// no code with the engine must then explain every write, settlement, response, outgoing message and
// external call, and every healthy message must have finished in time.
//
// Half of the scenarios focus on one kind of race, such as late writes or a document that changes
// during a step. Features that a focus does not need stay random.
//
// The emulators record the order of commits, so the test needs no search for a serial order: it
// checks that this order is one.
//
// Goroutine scheduling and retry jitter are not seeded, so a failure saves its history and names
// the files. To reproduce it, repeat its seed:
//
//	go test ./testenv/model -run TestEngine -seed 42 -seeds 1 -count 20
//
// The files fall into four groups:
//
//   - The specification: model, lines.
//   - What a seed generates: scenario, program, message, focus, group, layout, perkey. A feature
//     that is added to any scenario has one file: conversation, lifetime, overlap, overtaken, rush,
//     sale, stall, steps, stopped, throughput, unclaimed, unprotected, unstorable, webhook, whole.
//   - What runs it: world, arrival, replica, handler, reconcile, provider, client, http, operator,
//     erasure, incident, migration, quiet.
//   - What checks it: observation, stored, expiring, report, and a check file for each invariant.
package model
