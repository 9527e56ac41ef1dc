package wire

import (
	"errors"
	"os"
	"time"

	gosmtp "github.com/emersion/go-smtp"
)

// Greeting specifies how to greet a client. The zero value greets it immediately.
type Greeting struct {
	// Rejection, if not nil, is sent instead of the greeting.
	Rejection *gosmtp.SMTPError
	// Delay delays the greeting. Early talkers are rejected.
	Delay time.Duration
}

// sendGreeting greets or rejects the client, as Options.Greet decides.
func (c *Conn) sendGreeting() {
	defer func() { c.handlePanic(recover()) }()
	c.current = currentCommand{verb: "CONNECT"}
	var g Greeting
	if c.o.Greet != nil {
		g = c.o.Greet(c)
	}
	switch {
	case g.Rejection != nil:
		// RFC 5321, sections 4.2.4.2 and 3.8: only these codes can reject a connection.
		code := 554
		if g.Rejection.Code/100 == 4 {
			code = 421
		}
		c.reply(code, enhancedCode(g.Rejection), g.Rejection.Message)
		c.closing = true
	case g.Delay > 0 && !c.awaitSilence(g.Delay):
		if startsProxyHeader(c.in.firstBytes()) {
			c.rejectProxyHeader()
			return
		}
		c.reply(554, gosmtp.EnhancedCode{5, 5, 0}, "Protocol error: command sent before the greeting")
		c.closing = true
	default:
		c.reply(220, gosmtp.NoEnhancedCode, c.o.greeting())
	}
}

// awaitSilence waits for the given time and reports whether the client sent nothing.
func (c *Conn) awaitSilence(timeout time.Duration) bool {
	until := time.Now().Add(timeout)
	before := c.in.beforeRead
	c.in.beforeRead = func() error { return c.conn.SetReadDeadline(until) }
	defer func() { c.in.beforeRead = before }()
	err := c.in.fill()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return true
	}
	c.progress.readError = err
	return false
}
