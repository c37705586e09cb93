package servicebus_test

import (
	"context"
	"testing"
	"time"

	goamqp "github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
)

// rawClient uses go-amqp directly, on one session.
type rawClient struct {
	t       *testing.T
	conn    *goamqp.Conn
	session *goamqp.Session
}

// raw dials and puts a token for the namespace.
func (w *env) raw() *rawClient {
	w.t.Helper()
	return w.rawWith(&goamqp.ConnOptions{})
}

func (w *env) rawWith(o *goamqp.ConnOptions) *rawClient {
	w.t.Helper()
	o.HostName = "embedded.example"
	o.SASLType = goamqp.SASLTypeAnonymous()
	nc, err := w.Dial(context.Background())
	require.NoError(w.t, err)
	ctx := within(w.t, time.Hour)
	conn, err := goamqp.NewConn(ctx, nc, o)
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = conn.Close() })
	s, err := conn.NewSession(ctx, nil)
	require.NoError(w.t, err)

	c := &rawClient{t: w.t, conn: conn, session: s}
	status, description := c.request("$cbs", map[string]any{
		"operation":  "put-token",
		"type":       "servicebus.windows.net:sastoken",
		"name":       "amqps://embedded.example/",
		"expiration": "0",
	}, sign("amqps://embedded.example/", servicebus.EmulatorKeyName, servicebus.EmulatorKey,
		time.Now().Add(24*time.Hour)))
	require.Equal(w.t, int32(202), status, description)
	return c
}

func (c *rawClient) call(address string, properties, body map[string]any) (int32, string) {
	c.t.Helper()
	return c.request(address, properties, body)
}

// request sends a request and returns the status of its reply.
func (c *rawClient) request(address string, properties map[string]any, body any) (int32, string) {
	c.t.Helper()
	m := c.reply(address, properties, body)
	description, _ := m.ApplicationProperties["statusDescription"].(string)
	return m.ApplicationProperties["statusCode"].(int32), description
}

// reply sends a request and returns its reply.
func (c *rawClient) reply(address string, properties map[string]any, body any) *goamqp.Message {
	c.t.Helper()
	ctx := within(c.t, time.Minute)
	s, err := c.session.NewSender(ctx, address, nil)
	require.NoError(c.t, err)
	reply := "any address will do"
	r, err := c.session.NewReceiver(ctx, address, &goamqp.ReceiverOptions{
		TargetAddress:             reply,
		SettlementMode:            goamqp.ReceiverSettleModeFirst.Ptr(),
		RequestedSenderSettleMode: goamqp.SenderSettleModeSettled.Ptr(),
	})
	require.NoError(c.t, err)
	require.NoError(c.t, s.Send(ctx, &goamqp.Message{
		Properties:            &goamqp.MessageProperties{MessageID: uint64(4711), ReplyTo: &reply},
		ApplicationProperties: properties,
		Value:                 body,
	}, nil))

	m, err := r.Receive(ctx, nil)
	require.NoError(c.t, err)
	require.Equal(c.t, uint64(4711), m.Properties.CorrelationID)
	require.NoError(c.t, s.Close(ctx))
	require.NoError(c.t, r.Close(ctx))
	return m
}

// receive opens a link in peek-lock mode.
func (c *rawClient) receive(address string, credit int32) *goamqp.Receiver {
	c.t.Helper()
	r, err := c.session.NewReceiver(within(c.t, time.Minute), address, &goamqp.ReceiverOptions{
		Credit: credit, SettlementMode: goamqp.ReceiverSettleModeSecond.Ptr(),
	})
	require.NoError(c.t, err)
	return r
}
