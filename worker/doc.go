// Package worker is an idempotent Azure Service Bus consumer. It commits a handler's effects and an
// inbox record to a [Store] in one transaction, so a redelivered message is not applied twice.
//
// Most programs use a small part of this package. This tour names the preferred call for each task,
// and the examples run.
//
// # How a message is applied once
//
// The worker derives the message's key and a hash of its content, and runs the handler. It then
// creates the key's inbox record, which holds the hash, in one atomic write with the handler's
// effects. If the record exists, Cosmos DB answers 409 Conflict and stores nothing. [Judge] then
// compares the hashes: a duplicate is completed, and other content is dead-lettered as
// ContentConflict. A message is completed only after the write, so a crash between the two leads to
// a redelivery that finds the record.
//
// To read the code, start at the top of transaction.go, which follows a message through admit, run,
// create, judge and settle.
//
// # Write a handler
//
// [Typed] turns a function into a [Handler] that decodes the JSON body. The function returns the
// [Effects] to commit, and writes nothing itself:
//
//	deposit := func(ctx context.Context, m worker.Message, d struct{ Amount int }) (worker.Effects, error) {
//		a, err := worker.Load[account](ctx, m, "account")
//		if err != nil {
//			return worker.Effects{}, err
//		}
//
//		a.Value.Balance += d.Amount
//		return worker.Apply(a.Save()), nil
//	}
//
// [Route] selects a handler by message type, and [Use] adds middleware.
//
// # Read and write documents
//
//   - To create or update a document, [Load] it, change its Value and [Apply] its [Doc.Save]. If it
//     changes before the commit, the handler runs again.
//   - To store one new document for each message, return [Create].
//   - To find documents in the message's partition, call [Query].
//   - To apply only the newest of several events, call [Effects.SetVersion].
//
// With PostgreSQL, package pgstore gives the handler a transaction instead. Handlers run
// concurrently unless they share a declared partition, so SQL must lock the rows that it reads and
// then writes.
//
// # Send messages
//
// Pass a [JSONMessage] to [Effects.Send]. It is committed with the documents and sent afterwards.
// For a timeout, set its ScheduledAt.
//
// # Call other systems
//
// A handler may run more than once. Send the other system m.ScopedIdempotencyKey, or, if it accepts
// no key, make the call through [Once] and declare [AtMostOnce].
//
// # Decline or retry
//
// [Ignore] completes a message without effects, and [Reject] dead-letters it. [Unavailable] makes
// it wait for a dependency, and [RetryAfter] for a time. Other errors are retried with backoff and
// eventually dead-lettered.
//
// # Run, serve and test
//
// Package app builds a complete program around a handler, package workerhttp serves handlers over
// HTTP, and package apptest tests the program.
//
// A service that has its own main function calls app.NewWorker in place of its receive loop, which
// also gives operators their commands. To connect the parts yourself, open a store with package
// cosmosstore or pgstore, and call [New]:
//
//	broker := worker.NewBroker(func() (*azservicebus.Client, error) {
//		return azservicebus.NewClient("shop.servicebus.windows.net", credential, nil)
//	}, "orders")
//	w, err := worker.New(worker.Config{Program: "shop", Logger: log}, broker, store, handle)
//	if err != nil {
//		return err
//	}
//	return w.Run(ctx) // until ctx ends
//
// The remaining names are for tools, such as [Pipeline] and [Result], and for store
// implementations, such as [Store], [Commit] and [Record]. docs/guides/guarantees.md states the
// guarantee and its limits.
//
// # Terms
//
//   - The key identifies a message for deduplication. By default it is the MessageId.
//   - The inbox record is the stored proof that a key was committed. It holds a hash of the
//     content. In Cosmos DB it is by default the member "request" of the message's first document.
//   - A duplicate has a committed key and equal content. A conflict has that key and other content.
//   - A delivery is one receipt of a message, under one lock. Service Bus dead-letters a message
//     that has used up its deliveries, so the worker retries within a delivery where it can.
//   - A run is one call of the handler. A pass takes a message as far towards its commit as it
//     gets without a wait for a retry, and may have several runs.
//   - The attempt ID is a random value that a run stores in its inbox record. By it, the run
//     recognises its own write after a lost response.
//   - A claim is an inbox record that is stored as in progress, before an external call. Its lease
//     is the time for which it holds. It is unrelated to the Service Bus lock.
//   - The manifest is the stored copy of the settings that say where a key's inbox record is.
//   - A turn is a message's exclusive use of a partition's documents within one process.
//   - A slot is one unit of [Config.Concurrency].
//
// # Concurrency
//
//  1. At most Concurrency handlers run at a time, including any that ignored cancellation. Messages
//     that wait for a retry or for settlement do not count.
//  2. The worker requests the messages that it can start. While messages finish quickly, it also
//     receives a few per slot ahead, unless [Config.DisableReceiveAhead] is set. It requests fewer
//     if locks arrive nearly expired. It takes the messages in transit before it closes a receiver.
//     Only if the connection fails or is too slow do they return when their locks expire, which
//     costs a delivery.
//  3. Locks are renewed halfway to expiry, by the monotonic clock, until settlement begins. A lost
//     lock cancels the handler with [ErrLockLost]; after the commit it is harmless.
//  4. A commit starts only if the lock will outlast it. Until its first commit, a process sends the
//     store one message at a time, which limits the cost of restarts while writes hang.
//  5. A message object is settled at most once, and only under a lock.
//  6. Broker, store and handler calls time out even if they ignore their context. Such a call keeps
//     its slot until it returns.
//  7. [Worker.Run] returns when every goroutine that holds a message has ended or timed out, at
//     most DrainTimeout plus about 16 seconds after cancellation.
package worker
