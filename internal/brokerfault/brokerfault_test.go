package brokerfault_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/brokerfault"
)

type rpcError struct {
	Resp *struct {
		Code        int
		Description string
	}
}

func (e rpcError) Error() string { return "rpc: failed" }
func (e rpcError) RPCCode() int  { return e.Resp.Code }

func rpc(code int, description string) error {
	e := rpcError{}
	e.Resp = &struct {
		Code        int
		Description string
	}{code, description}
	return e
}

func TestOf_ClassifiesErrors(t *testing.T) {
	remote := func(c amqp.ErrCond) *amqp.Error { return &amqp.Error{Condition: c} }
	tests := []struct {
		name string
		err  error
		want brokerfault.Fault
	}{
		{"no error", nil, brokerfault.None},
		{"SDK lock lost", &azservicebus.Error{Code: azservicebus.CodeLockLost}, brokerfault.LockLost},
		{"closed receiver", &azservicebus.Error{Code: azservicebus.CodeClosed}, brokerfault.Closed},
		{"SDK unauthorized", &azservicebus.Error{Code: azservicebus.CodeUnauthorizedAccess}, brokerfault.Unauthorized},
		{"missing queue", &azservicebus.Error{Code: azservicebus.CodeNotFound}, brokerfault.NotFound},
		{"SDK connection lost", &azservicebus.Error{Code: azservicebus.CodeConnectionLost}, brokerfault.Connection},
		{"SDK timeout", &azservicebus.Error{Code: azservicebus.CodeTimeout}, brokerfault.Throttled},
		{"unknown SDK code", &azservicebus.Error{Code: "odd"}, brokerfault.Unknown},
		{"AMQP lock lost", remote("com.microsoft:message-lock-lost"), brokerfault.LockLost},
		{"busy broker", remote("com.microsoft:server-busy"), brokerfault.Throttled},
		{"operation cancelled by the broker", remote("com.microsoft:operation-cancelled"), brokerfault.Throttled},
		{"AMQP timeout", remote("com.microsoft:timeout"), brokerfault.Throttled},
		{"disabled queue", remote("com.microsoft:entity-disabled"), brokerfault.Disabled},
		{"AMQP unauthorized", remote(amqp.ErrCondUnauthorizedAccess), brokerfault.Unauthorized},
		{"token rejected", remote("com.microsoft:auth-failed"), brokerfault.Unauthorized},
		{"AMQP not found", remote(amqp.ErrCondNotFound), brokerfault.NotFound},
		{"queue that needs sessions", remote(amqp.ErrCondNotAllowed), brokerfault.NotAllowed},
		{"quota", remote(amqp.ErrCondResourceLimitExceeded), brokerfault.Quota},
		{"AMQP size exceeded", remote(amqp.ErrCondMessageSizeExceeded), brokerfault.TooLarge},
		{"forced connection", remote(amqp.ErrCondConnectionForced), brokerfault.Broken},
		{"internal error", remote(amqp.ErrCondInternalError), brokerfault.Broken},
		{"unknown condition", remote("com.example:odd"), brokerfault.Unknown},
		{"detached link", &amqp.LinkError{RemoteErr: remote(amqp.ErrCondDetachForced)}, brokerfault.Broken},
		{
			"link detached as disabled", &amqp.LinkError{RemoteErr: remote("com.microsoft:entity-disabled")},
			brokerfault.Disabled,
		},
		{"link detached without error", &amqp.LinkError{}, brokerfault.Connection},
		{"ended session", &amqp.SessionError{}, brokerfault.Connection},
		{
			"session ended with error", &amqp.SessionError{RemoteErr: remote("com.microsoft:server-busy")},
			brokerfault.Throttled,
		},
		{"closed connection", &amqp.ConnError{}, brokerfault.Connection},
		{
			"connection closed with error", &amqp.ConnError{RemoteErr: remote(amqp.ErrCondConnectionForced)},
			brokerfault.Broken,
		},
		{"wrapped error", fmt.Errorf("receive: %w", remote("com.microsoft:server-busy")), brokerfault.Throttled},
		{"deadline exceeded", context.DeadlineExceeded, brokerfault.Canceled},
		{"wrapped cancellation", fmt.Errorf("receive: %w", context.Canceled), brokerfault.Canceled},
		{"message that is too large", azservicebus.ErrMessageTooLarge, brokerfault.TooLarge},
		{"EOF", io.EOF, brokerfault.Connection},
		{"broken pipe", io.ErrClosedPipe, brokerfault.Connection},
		{"DNS failure", &net.DNSError{Err: "no such host"}, brokerfault.Connection},
		{"refused connection", &net.OpError{Op: "dial", Err: errors.New("refused")}, brokerfault.Connection},
		{"token that is not issued", &azcore.ResponseError{StatusCode: 401}, brokerfault.NoToken},
		{"identity that cannot sign in", &azidentity.AuthenticationFailedError{}, brokerfault.NoToken},
		{"status 401", rpc(401, ""), brokerfault.Unauthorized},
		{"status 404", rpc(404, ""), brokerfault.NotFound},
		{"status 410", rpc(410, ""), brokerfault.LockLost},
		{"status 503", rpc(503, ""), brokerfault.Throttled},
		{"status 500", rpc(500, ""), brokerfault.Broken},
		{"unknown status", rpc(418, ""), brokerfault.Unknown},
		{"anything else", errors.New("odd"), brokerfault.Unknown},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) { require.Equal(t, tt.want, brokerfault.Of(tt.err)) })
	}
}

func TestAdvice_CoversEveryFault(t *testing.T) {
	for f := brokerfault.None; f <= brokerfault.Unknown+1; f++ {
		require.NotEmpty(t, f.Advice())
	}
	require.Contains(t, brokerfault.NotAllowed.Advice(), "sessions")
	require.Contains(t, brokerfault.Unauthorized.Advice(), "Azure Service Bus Data Receiver")
	require.Contains(t, brokerfault.Unauthorized.Advice(), "firewall")
	require.NotContains(t, brokerfault.Broken.Advice(), "cannot be reached", "the broker responded")
	require.NotContains(t, brokerfault.NoToken.Advice(), "Data Receiver", "a role cannot fix a token failure")
}

func TestResponse_StripsRequestIDs(t *testing.T) {
	tests := []struct {
		name string
		err  error
		want string
	}{
		{"nothing", nil, ""},
		{"no response", io.EOF, ""},
		{"blocked by firewall", &amqp.LinkError{RemoteErr: &amqp.Error{
			Condition: amqp.ErrCondUnauthorizedAccess,
			Description: "Ip has been prevented to connect to the endpoint. " +
				"TrackingId:0e6d5ec6-5a28-4d49-8a3b-5a39f7d7a6ee_G13, SystemTracker:NoSystemTracker, " +
				"Timestamp:2026-01-02T03:04:05",
		}},
			"amqp:unauthorized-access: Ip has been prevented to connect to the endpoint."},
		{
			"missing claim",
			rpc(401, "Unauthorized access. 'Listen' claim(s) are required to perform this operation. Resource: "+
				"'sb://shop.servicebus.windows.net/orders'. TrackingId:x"),
			"401: Unauthorized access. 'Listen' claim(s) are required to perform this operation. Resource: " +
				"'sb://shop.servicebus.windows.net/orders'.",
		},
		{
			"id in the middle", rpc(500, "The operation 7bd1b0c9-1c52-4a8e-9d6a-d3f0a2f6c111 failed"),
			"500: The operation … failed",
		},
		{
			"signature, and a long name", rpc(500, "No sig=aB3dE6gH9jK2mN5pQ8 for shop-orders-of-the-north"),
			"500: No … for shop-orders-of-the-north",
		},
		{"several lines", &amqp.Error{Condition: "a:b", Description: "one\r\ntwo\x00three"}, "a:b: one two three"},
		{"no description", &amqp.Error{Condition: amqp.ErrCondInternalError}, "amqp:internal-error"},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) { require.Equal(t, tt.want, brokerfault.Response(tt.err)) })
	}

	long := brokerfault.Response(&amqp.Error{
		Condition:   "a:b",
		Description: string(make([]rune, 2000)) + fmt.Sprintf("%01000d é", 7),
	})
	require.LessOrEqual(t, len(long), 300)
}

// The error has a secret where azidentity would quote the response body.
func TestText_OmitsIdentityResponseBody(t *testing.T) {
	err := identityError{}
	require.Equal(t, brokerfault.NoToken, brokerfault.Of(err))
	require.Equal(t, "ManagedIdentityCredential authentication failed. RESPONSE 400: Bad Request",
		brokerfault.Text(err))
	require.NotContains(t, brokerfault.Explain(brokerfault.NoToken, err), "secret")
}

type identityError struct{}

func (identityError) NonRetriable() {}
func (identityError) Error() string {
	return "ManagedIdentityCredential authentication failed. \nGET http://x\n----\nRESPONSE 400: Bad " +
		"Request\n----\n{\n\t\"secret\": 1\n}\n----"
}
