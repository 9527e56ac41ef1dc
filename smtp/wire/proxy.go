package wire

import (
	"bytes"
	"errors"
)

// errProxyHeader means that a load balancer forwards a client without being listed as one. The session must not
// continue, because that client would get the rights of the balancer's address.
var errProxyHeader = errors.New("unexpected PROXY header")

// proxyAdvice names the setting behind errProxyHeader.
const proxyAdvice = "a load balancer must be in the network that listeners[].proxy names"

// startsProxyHeader reports whether b begins like a PROXY protocol header of version 1 or 2.
func startsProxyHeader(b []byte) bool {
	return bytes.HasPrefix(b, []byte("PROXY")) || bytes.HasPrefix(b, []byte("\r\n\r\n\x00"))
}

// isProxyHeader reports whether a line before EHLO belongs to a PROXY header. Version 2 begins with two empty lines and
// a line with a NUL byte, which identifies a header that arrives in pieces.
func (c *Conn) isProxyHeader(line []byte) bool {
	return c.session == nil && (startsProxyHeader(c.in.firstBytes()) || startsProxyHeader(line) || string(line) == "\x00")
}

// rejectProxyHeader closes the connection. The reply is temporary, so that senders retry until the setting is corrected.
func (c *Conn) rejectProxyHeader() {
	c.current = currentCommand{verb: "?"}
	c.progress.firstError = "" // the header's empty lines are not the cause
	c.replyStatus(421, 4, 3, 5, "Unexpected PROXY header, closing; "+proxyAdvice)
}
