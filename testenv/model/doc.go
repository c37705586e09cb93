// Package model holds the model-based test of the engine.
//
// A seed generates a scenario: handlers, features, traffic and faults. Real workers run it against
// the emulators in simulated time. A sequential model that shares no code with the engine must then
// explain every write, settlement, outgoing message and external call, and every healthy message
// must have finished in time.
//
// Three in ten scenarios focus on one kind of race: session order, crashes during external calls,
// or a hot document.
//
// The emulators record the order of commits, so the test needs no search for a serial order: it
// checks that this order is one.
//
// Goroutine scheduling and retry jitter are not seeded. To reproduce a failure, repeat its seed:
//
//	go test ./testenv/model -run TestEngine -seed 42 -seeds 1 -count 20
package model
