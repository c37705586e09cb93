// Package brokerfault classifies errors from azservicebus and its AMQP library. It is the only
// package that inspects them, and it never matches on error text.
//
// # Upgrading the Service Bus SDK
//
// azservicebus.Error has no Unwrap, so [sdkCause] reads its private field innerErr through package
// unsafe. If the field's name or type changes, the read is skipped, and errors are classified less
// precisely. Run this package's tests after an upgrade to detect that.
package brokerfault

// A Fault is a category of Service Bus client error.
type Fault int

// The faults.
const (
	None         Fault = iota
	LockLost           // the message lock is lost
	Closed             // the receiver was closed locally
	Canceled           // the call's context ended
	Connection         // no response: a DNS, network or TLS failure, or a dropped connection
	Broken             // the broker closed or rejected the link, session or connection
	Throttled          // the broker is throttling requests
	NoToken            // token acquisition failed, so no request was sent
	Unauthorized       // a missing permission, an invalid token or a blocked address
	NotFound           // the entity does not exist
	Disabled           // the entity is disabled
	NotAllowed         // wrong kind of receiver, such as a plain one on a session queue
	Quota              // a namespace or entity quota is exceeded
	TooLarge           // the message is too large
	Stuck              // the call hung; set by callers, never returned by Of
	Panic              // the call panicked; set by callers, never returned by Of
	Unknown            // anything else
)

// Advice explains a fault and its fix to an operator. It has no trailing full stop.
func (f Fault) Advice() string {
	switch f {
	case NoToken:
		return "cannot acquire a token. Check that an identity is assigned and can sign in; queue roles and " +
			"namespace network rules are not the cause"
	case Unauthorized:
		return "access to the queue is denied. Assign the identity the role Azure Service Bus Data Receiver on it " +
			"(this can take minutes to propagate), and check that the namespace firewall or private endpoint " +
			"allows this address"
	case NotFound:
		return "there is no such queue or subscription. Create it, or correct its name or the namespace; a " +
			"running worker resumes automatically"
	case Disabled:
		return "the queue is disabled. Set its status to Active"
	case NotAllowed:
		return "the queue rejects this receiver. Set SERVICEBUS_SESSIONS=true if, and only if, it requires " +
			"sessions. Topics and auto-forwarding queues cannot be received from"
	case Quota:
		return "a namespace quota is exceeded. Check for accumulated dead letters and leaked receivers"
	case Throttled:
		return "the broker is throttling requests. The namespace may be too small for its load"
	case Connection, Closed, Canceled:
		return "the broker cannot be reached. Check its address, the network, firewall or private endpoint, and " +
			"the status of the namespace"
	case Broken:
		return "the broker closed the connection. Check the namespace's health and metrics"
	case Stuck:
		return "a Service Bus SDK call hung. The call is abandoned and the connection is replaced"
	case Panic:
		return "the Service Bus SDK panicked on a message. Messages are received one at a time to isolate it " +
			"until the broker dead-letters it"
	}

	return "the broker returned an unexpected error"
}

// OfMessage reports whether a send failure is specific to the message.
func (f Fault) OfMessage() bool { return f == NotAllowed || f == TooLarge }

// SendingAdvice is [Fault.Advice] for a destination.
func (f Fault) SendingAdvice() string {
	switch f {
	case Unauthorized:
		return "access is denied. Assign the identity the role Azure Service Bus Data Sender on it (this can take " +
			"minutes to propagate), and check that the namespace firewall or private endpoint allows this address"
	case NotFound:
		return "there is no such queue or topic. Create it, or correct its name or the namespace"
	case Disabled:
		return "it is disabled. Set its status to Active"
	case NotAllowed:
		return "it rejects the message. If it requires sessions, set a session id"
	case Quota:
		return "it is full, or a namespace quota is exceeded. Check its size, which includes dead letters"
	case TooLarge:
		return "the message exceeds its size limit. Send large content by reference, or set " +
			"WORKER_MESSAGE_MAX_BYTES to that limit"
	}

	return f.Advice()
}
