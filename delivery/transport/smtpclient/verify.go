package smtpclient

import (
	"context"

	"quorumta/delivery/transport"
	"quorumta/mail"
)

// ProbeRecipient checks whether the server accepts a recipient from the null sender, without sending mail. The result
// holds the replies to MAIL and RCPT. Errors are as for Send.
func (c *Conn) ProbeRecipient(ctx context.Context, to mail.Address) (transport.Result, error) {
	return c.ProbeEnvelope(ctx, mail.Address{}, to)
}

// ProbeEnvelope is like ProbeRecipient for the given sender. Canceling ctx after it has returned does not affect
// the session.
func (c *Conn) ProbeEnvelope(ctx context.Context, from, to mail.Address) (transport.Result, error) {
	defer c.watchContext(context.Background())
	c.watchContext(ctx)
	m := &transport.Message{From: from, Recipients: []mail.Recipient{{Address: to}}}
	res := transport.Result{Rcpts: make([]mail.Reply, 1)}
	if !c.rejectUTF8Recipients(m, &res) {
		return res, nil
	}
	first := !c.used
	c.used = true
	// Passing chunked omits the DATA command.
	if err := c.sendEnvelope(m, true, &res); err != nil {
		if first && c.rejectedBeforeClose(&res, err) {
			return res, nil
		}
		return res, err
	}
	if err := c.abortTransaction(&res, first); err != nil || !c.needsReset {
		return res, err
	}
	// The reply to RCPT is valid even if RSET fails.
	if reply, err := c.command("RSET", c.o.Timeouts.Hello); err != nil || !reply.Positive() {
		c.Close()
	}
	c.needsReset = false
	return res, nil
}
