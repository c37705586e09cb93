// Package connstring parses Service Bus connection strings. The SDK does not export its parser.
package connstring

import (
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"
)

// A ConnectionString is a parsed connection string. Unknown keys are ignored.
type ConnectionString struct {
	// Host is the endpoint's host, with its port if it has one.
	Host string
	// KeyName and Key, or Signature, are the credential.
	KeyName, Key, Signature string
	// EntityPath is the queue that the credential is for, empty for a whole namespace.
	EntityPath string
	// Emulator is true if TLS is disabled.
	Emulator bool
	// WebSockets is true for TransportType=AmqpWebSockets, which the Go SDK ignores.
	WebSockets bool
}

// Parse errors. They never quote the input, because it contains a secret.
var (
	ErrEndpoint   = errors.New("it has no Endpoint=sb://... part")
	ErrCredential = errors.New("it has no SharedAccessKeyName and SharedAccessKey")
)

// Parse parses a connection string and returns all errors joined.
func Parse(text string) (ConnectionString, error) {
	parts := map[string]string{}
	for part := range strings.SplitSeq(text, ";") {
		name, value, _ := strings.Cut(part, "=")
		parts[strings.ToLower(strings.TrimSpace(name))] = value
	}

	c := ConnectionString{
		KeyName:    parts["sharedaccesskeyname"],
		Key:        parts["sharedaccesskey"],
		Signature:  parts["sharedaccesssignature"],
		EntityPath: parts["entitypath"],
		WebSockets: strings.EqualFold(parts["transporttype"], "AmqpWebSockets"),
	}

	c.Emulator, _ = strconv.ParseBool(parts["usedevelopmentemulator"])
	u, err := url.Parse(parts["endpoint"])
	if err != nil || u.Hostname() == "" || u.Scheme != "sb" {
		return c, ErrEndpoint
	}

	c.Host = u.Host
	if c.Signature == "" && (c.KeyName == "" || c.Key == "") {
		return c, ErrCredential
	}

	return c, nil
}

// Hostname is the host without a port.
func (c ConnectionString) Hostname() string {
	return (&url.URL{Host: c.Host}).Hostname()
}

// Address returns host:port. The port defaults to that of AMQPS, or of AMQP for an emulator.
func (c ConnectionString) Address() string {
	port := (&url.URL{Host: c.Host}).Port()
	switch {
	case port != "":
	case c.Emulator:
		port = "5672"
	default:
		port = "5671"
	}
	return net.JoinHostPort(c.Hostname(), port)
}
