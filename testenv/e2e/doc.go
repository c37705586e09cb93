// Package e2e tests the engine, cosmosstore and the unmodified Azure SDK clients against the
// emulators of package testenv.
//
// Most tests run in testing/synctest bubbles over in-memory connections, and simulate a crash by
// cutting a worker's connections. The process tests use real processes and sockets. Unless a test
// opts out, it ends by checking the invariants of package history and running the audit of package
// traffic.
package e2e
