// Package servicebus is an in-process Azure Service Bus emulator. It serves queues, topics,
// subscriptions and dead-letter queues to unmodified SDKs over AMQP 1.0.
//
// It supports azservicebus and the JavaScript, Python and Java SDKs; "make clients" runs checks
// with the last three.
//
// # Connecting
//
// [Broker.Serve] listens on a socket, for clients whose connection string has
// UseDevelopmentEmulator=true. [Broker.Dial] returns an in-memory connection for a client's
// NewWebSocketConn option. It works inside a testing/synctest bubble, where a five-minute lock
// expires without a real wait. [Broker.Close] stops the broker's goroutines and waits for them.
//
// # Behaviour
//
// The broker is stricter than the official emulator. Message locks expire without notice, and
// settling or renewing afterwards fails with com.microsoft:message-lock-lost. Attaching a link
// requires a valid token or SASL PLAIN key. Size limits and quotas are enforced.
//
// Message sections are accepted in any order and stored byte for byte. Only the header, the
// broker's annotations and properties modified by a settlement are re-encoded. As in Azure, a
// message sent without a message ID is assigned one.
//
// A topic copies each message to its subscriptions. A subscription is addressed as
// "topic/Subscriptions/name" and otherwise behaves like a queue: locks, delivery counts, dead
// letters, faults, history and Broker methods are the same.
//
// Rules select the messages that a subscription receives; see [Rule] and [Filter]. [New] rejects
// unsupported SQL expressions.
//
// If an entity requires sessions, only the receiver that holds a session lock gets that session's
// messages, in order. When the lock expires, the link is detached with
// com.microsoft:session-lock-lost and the delivery counts of its unsettled messages increase. A
// receiver that closes or disconnects releases its session without increasing them.
//
// [Broker.Handler] serves AMQP over WebSockets and Azure's HTTP administration API for queues,
// topics, subscriptions and rules.
//
// # Unsupported features
//
// The broker rejects transactions, transfer dead-letter queues, unknown management operations, and
// TLS or HTTP on the AMQP port. Each attempt returns an error to the client, records a
// history.Refused event and is added to [Broker.Refusals], so a test environment can fail the test.
//
// # Fault injection
//
// The fault plan is consulted before and after each of the following operations, named in package
// history. The fault point's entity is the path of the queue, topic or subscription. Its key is:
//
//   - the MessageId for Send, Schedule, CancelScheduled, Lock, Take, Renew, Complete, Abandon,
//     DeadLetter, Defer, Release and ReceiveDeferred;
//   - the entity path for PutToken, Peek and Attach, which includes accepting a session;
//   - the rule name for ManageRules;
//   - the session ID for RenewSession, GetSessionState and SetSessionState;
//   - empty for Connect and ListSessions.
//
// Every action kind except Lag is supported. Refuse rejects a transfer or settlement with the
// action's Condition, and a management or $cbs request with its Status. For operations without a
// response, it detaches the link (Lock, Take) or drops the connection (Connect). Silence before
// Lock consumes one credit and delivers nothing; after Lock, the message is locked but never
// arrives. A delay does not block other operations, except to keep the order of messages on one
// sender link or in one session.
//
// In a synctest bubble, time does not advance while a goroutine waits for a mutex. The SDK holds
// mutexes while it connects, puts tokens (repeated every five minutes), and attaches or closes
// links. If two goroutines share a client, delaying or silencing one of these operations can hang
// the bubble, so give each goroutine its own client. Sends, settlements, renewals and deliveries
// are safe to delay or silence.
package servicebus
