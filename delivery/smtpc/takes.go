package smtpc

import (
	"context"

	"quorumta/delivery/transport"
	"quorumta/mail"
)

// Takes asks whether the server takes mail for an address from the null sender, and sends
// none: the result has the replies to MAIL and RCPT. An error is as that of Send.
func (c *Conn) Takes(ctx context.Context, to mail.Address) (transport.Result, error) {
	c.begin(ctx)
	m := &transport.Message{Recipients: []mail.Recipient{{Address: to}}}
	res := transport.Result{Rcpts: make([]mail.Reply, 1)}
	if !c.names(m, &res) {
		return res, nil
	}
	first := !c.used
	c.used = true
	// That it will be chunked is what leaves DATA out.
	if err := c.envelope(m, true, &res); err != nil {
		if first && c.decided(&res, err) {
			return res, nil
		}
		return res, err
	}
	if err := c.refused(&res, first); err != nil || !c.needsReset {
		return res, err
	}
	// A server that does not like RSET after its word has still said it.
	if reply, err := c.command("RSET", c.o.Timeouts.Hello); err != nil || !reply.Positive() {
		c.Close()
	}
	c.needsReset = false
	return res, nil
}
