// Package loopback recognises the hosts to which keys and unencrypted connections are allowed.
package loopback

import (
	"net"
	"strings"
)

// Is reports whether host is a loopback name or address, without a DNS lookup.
func Is(host string) bool {
	ip := net.ParseIP(host)
	return strings.EqualFold(host, "localhost") || ip != nil && ip.IsLoopback()
}
