package wire

import (
	"errors"
	"os"
	"time"

	gosmtp "github.com/emersion/go-smtp"
)

// Greeting specifies how to greet a client. The zero value greets it immediately.
type Greeting struct {
	// Refuse, if not nil, is sent instead of the greeting.
	Refuse *gosmtp.SMTPError
	// Silence delays the greeting. Early talkers are rejected.
	Silence time.Duration
}

// sendGreeting greets or rejects the client, as Options.Meet decides.
func (c *Conn) sendGreeting() {
	defer func() { c.handlePanic(recover()) }()
	c.current = currentCommand{verb: "CONNECT"}
	var g Greeting
	if c.o.Meet != nil {
		g = c.o.Meet(c)
	}
	switch {
	case g.Refuse != nil:
		// RFC 5321, sections 4.2.4.2 and 3.8: only these codes can reject a connection.
		code := 554
		if g.Refuse.Code/100 == 4 {
			code = 421
		}
		c.reply(code, enhancedCode(g.Refuse), g.Refuse.Message)
		c.closing = true
	case g.Silence > 0 && !c.awaitSilence(g.Silence):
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
	before := c.in.before
	c.in.before = func() error { return c.conn.SetReadDeadline(until) }
	defer func() { c.in.before = before }()
	err := c.in.fill()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return true
	}
	c.progress.readError = err
	return false
}
