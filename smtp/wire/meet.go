package wire

import (
	"errors"
	"os"
	"time"

	gosmtp "github.com/emersion/go-smtp"
)

// Greeting is how a client is met. The zero Greeting greets it at once.
type Greeting struct {
	// Refuse is what it is told in the place of a greeting; nil: it is greeted.
	Refuse *gosmtp.SMTPError
	// Silence is how long it waits for the greeting. Programs that send and do not listen
	// speak before, and are refused.
	Silence time.Duration
}

// meet greets the client, or tells it why not.
func (c *Conn) meet() {
	defer func() { c.caught(recover()) }()
	c.answered = present{verb: "CONNECT"}
	var g Greeting
	if c.o.Meet != nil {
		g = c.o.Meet(c)
	}
	switch {
	case g.Refuse != nil:
		// RFC 5321, section 4.2.4.2 and 3.8: no other codes refuse a connection.
		code := 554
		if g.Refuse.Code/100 == 4 {
			code = 421
		}
		c.reply(code, enhancedOf(g.Refuse), g.Refuse.Message)
		c.closing = true
	case g.Silence > 0 && !c.silent(g.Silence):
		c.reply(554, gosmtp.EnhancedCode{5, 5, 0}, "Protocol error: command sent before the greeting")
		c.closing = true
	default:
		c.reply(220, gosmtp.NoEnhancedCode, c.o.greeting())
	}
}

// silent waits, and reports whether the client did, too. It has no buffer meanwhile.
func (c *Conn) silent(most time.Duration) bool {
	until := time.Now().Add(most)
	before := c.in.before
	c.in.before = func() error { return c.conn.SetReadDeadline(until) }
	defer func() { c.in.before = before }()
	return errors.Is(c.in.fill(), os.ErrDeadlineExceeded)
}
