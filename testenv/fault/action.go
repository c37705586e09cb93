package fault

import "time"

// Kind is the type of fault to inject.
type Kind int

// Fault kinds. Each emulator documents the kinds it supports and reports others as unsupported.
const (
	// None continues normally.
	None Kind = iota
	// Drop closes the connection without a response.
	Drop
	// Silence keeps the connection open but never responds.
	Silence
	// Refuse responds with Status and Substatus, or with the AMQP error Condition.
	Refuse
	// Detach ends the AMQP link with Condition.
	Detach
	// EndSession ends the AMQP session with Condition.
	EndSession
	// CloseConnection closes the AMQP connection with Condition.
	CloseConnection
	// Lag serves a read from a replica that has not seen the last write.
	Lag
	// Garble sends a malformed response.
	Garble
)

// An Action describes the fault to inject at a [Point]. The zero Action injects nothing.
type Action struct {
	Kind Kind
	// Delay is how long to wait first. In a synctest bubble, it uses the fake clock.
	Delay time.Duration
	// Status is an HTTP status, or the status-code of an AMQP management reply.
	Status int
	// Substatus is the Cosmos DB substatus.
	Substatus int
	// RetryAfter is sent as x-ms-retry-after-ms when RetryHint is true.
	RetryAfter time.Duration
	RetryHint  bool
	// Condition is an AMQP error condition such as "amqp:link:detach-forced".
	Condition string
	// Body, if set, replaces the body of an HTTP error or the description of an AMQP error.
	Body string
	// Do, if set, is called after Delay and before the fault, for example to kill a process.
	Do func()
}

// Wait returns an action that only delays.
func Wait(d time.Duration) Action { return Action{Delay: d} }

// DropReply returns an action that closes the connection without a response.
func DropReply() Action { return Action{Kind: Drop} }

// Reply returns an action that responds with an HTTP status and a Cosmos DB substatus.
func Reply(status, substatus int) Action {
	return Action{Kind: Refuse, Status: status, Substatus: substatus}
}

// Throttle returns a 429 with a retry hint.
func Throttle(after time.Duration) Action {
	return Action{Kind: Refuse, Status: 429, Substatus: 3200, RetryAfter: after, RetryHint: true}
}

// Reject returns an action that responds with an AMQP error condition.
func Reject(condition string) Action { return Action{Kind: Refuse, Condition: condition} }

// DetachLink returns an action that detaches the link with an AMQP error condition.
func DetachLink(condition string) Action { return Action{Kind: Detach, Condition: condition} }

// Call returns an action that calls f and then continues normally.
func Call(f func()) Action { return Action{Do: f} }
