// Package worker_test tests the engine through its public API. Its tests inject these faults:
//
//   - Duplicates: equal, reordered and conflicting copies; fifty copies on four workers.
//   - Messages: unreadable, rejected or unstorable content; stray and missing documents; runs of
//     poison; messages that the SDK cannot decode or panics on.
//   - Handlers: errors, panics, timeouts, invalid effects, a very long RetryAfter, ignored
//     contexts.
//   - Store: lost responses, throttling, hangs, missing permissions; outages at startup, when idle
//     and on the last delivery.
//   - Locks: lost before or after the commit, expired when received, shorter than configured; clock
//     skew.
//   - Settlement: rejected, throttled, late or lost responses; false success on a repeat; oversized
//     dead-letter descriptions.
//   - Links: lost connections, sessions and management links; idle detach; leftover link credit;
//     SDK calls that never return.
//   - Broker: flapping, silent or unreachable; disabled, missing or forbidden entities; failing
//     peeks; stalled receivers.
//   - Shutdown: in every state, during lock renewal, on a slow network; a second signal; ten
//     rolling restarts under load.
//   - Process: incomplete configuration, a panicking observer; simulated hours of faults and days
//     of token refresh.
package worker_test
