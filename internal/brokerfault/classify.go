package brokerfault

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"reflect"
	"unsafe"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"

	"github.com/orderworker/orderworker/internal/tokenerror"
)

// An rpcError is the client's error for a management or token response, with its HTTP status.
type rpcError interface {
	error
	RPCCode() int
}

// Of classifies a Service Bus client error. The order of checks matters, because the client wraps
// context errors. Those may also originate inside the client, so callers check their own context
// too.
func Of(err error) Fault {
	if err == nil {
		return None
	}

	e, ok := errors.AsType[*azservicebus.Error](err)
	if !ok {
		return ofCause(err)
	}
	if e.Code == azservicebus.CodeConnectionLost { // the SDK's catch-all code
		if f := ofCause(sdkCause(e)); f != Unknown && f != Canceled {
			return f
		}
		return Connection
	}

	return cmp.Or(map[azservicebus.Code]Fault{
		azservicebus.CodeLockLost:           LockLost,
		azservicebus.CodeClosed:             Closed,
		azservicebus.CodeUnauthorizedAccess: Unauthorized,
		azservicebus.CodeNotFound:           NotFound,
		azservicebus.CodeTimeout:            Throttled,
	}[e.Code], Unknown)
}

// ofCause classifies an error that is not an [azservicebus.Error].
func ofCause(err error) Fault {
	if e := remoteError(err); e != nil {
		return ofCondition(e.Condition)
	}
	if e, ok := errors.AsType[rpcError](err); ok {
		return ofStatus(e.RPCCode())
	}

	is := func(targets ...error) bool {
		for _, target := range targets {
			if errors.Is(err, target) {
				return true
			}
		}
		return false
	}

	_, token := errors.AsType[*azcore.ResponseError](err) // the only HTTP requests are for tokens
	_, network := errors.AsType[net.Error](err)
	_, link := errors.AsType[*amqp.LinkError](err)
	_, session := errors.AsType[*amqp.SessionError](err)
	_, conn := errors.AsType[*amqp.ConnError](err)
	switch {
	case tokenerror.Is(err):
		return NoToken
	case is(context.Canceled, context.DeadlineExceeded):
		return Canceled
	case is(azservicebus.ErrMessageTooLarge):
		return TooLarge
	case token:
		return NoToken
	case is(io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, io.ErrClosedPipe), network, link, session, conn:
		return Connection
	}

	return Unknown
}

func ofCondition(c amqp.ErrCond) Fault {
	return cmp.Or(map[amqp.ErrCond]Fault{
		"com.microsoft:message-lock-lost":   LockLost,
		"com.microsoft:server-busy":         Throttled,
		"com.microsoft:timeout":             Throttled,
		"com.microsoft:operation-cancelled": Throttled,
		"com.microsoft:entity-disabled":     Disabled,
		"com.microsoft:auth-failed":         Unauthorized,
		amqp.ErrCondUnauthorizedAccess:      Unauthorized,
		amqp.ErrCondNotFound:                NotFound,
		amqp.ErrCondNotAllowed:              NotAllowed,
		amqp.ErrCondResourceLimitExceeded:   Quota,
		amqp.ErrCondMessageSizeExceeded:     TooLarge,
		amqp.ErrCondDetachForced:            Broken,
		amqp.ErrCondConnectionForced:        Broken,
		amqp.ErrCondInternalError:           Broken,
		amqp.ErrCondTransferLimitExceeded:   Broken,
	}[c], Unknown)
}

func ofStatus(status int) Fault {
	return cmp.Or(map[int]Fault{
		http.StatusUnauthorized:        Unauthorized,
		http.StatusForbidden:           Unauthorized,
		http.StatusNotFound:            NotFound,
		http.StatusGone:                LockLost,
		http.StatusRequestTimeout:      Throttled,
		http.StatusTooManyRequests:     Throttled,
		http.StatusServiceUnavailable:  Throttled,
		http.StatusInternalServerError: Broken,
		http.StatusBadGateway:          Broken,
		http.StatusGatewayTimeout:      Broken,
	}[status], Unknown)
}

// remoteError returns the broker's error from a link, session, connection or disposition, or nil.
func remoteError(err error) *amqp.Error {
	e, _ := errors.AsType[*amqp.Error](err)
	return e
}

// Cause unwraps an [azservicebus.Error] for errors.Is and errors.As. It returns any other error
// unchanged.
func Cause(err error) error {
	if e, ok := errors.AsType[*azservicebus.Error](err); ok {
		if inner := sdkCause(e); inner != nil {
			return inner
		}
	}
	return err
}

// LinkEnded reports whether err means that its link is closed.
func LinkEnded(err error) bool {
	_, ended := errors.AsType[*amqp.LinkError](Cause(err))
	return ended
}

// sdkCause returns the unexported cause of an azservicebus.Error, or nil. The type has no Unwrap or
// accessor (sdk/messaging/azservicebus/internal/exported/error.go, v1.11.0), so broker, TLS and DNS
// errors could otherwise only be guessed from strings. A test checks this against the SDK version
// in use.
func sdkCause(e *azservicebus.Error) error {
	f := reflect.ValueOf(e).Elem().FieldByName("innerErr")
	if !f.IsValid() || f.Type() != reflect.TypeFor[error]() {
		return nil
	}
	inner, _ := reflect.NewAt(f.Type(), unsafe.Pointer(f.UnsafeAddr())).Elem().Interface().(error)
	return inner
}
