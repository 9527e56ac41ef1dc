package smtpclient

import (
	"quorumta/delivery/transport"
	"quorumta/mail"
)

// readLMTPReplies reads one final reply per accepted recipient (RFC 2033, section 4.2, and section 4.3 after
// BDAT LAST). If the connection ends early, the remaining recipients are in doubt, because a server may
// deliver before it replies. A 421 counts for its recipient and closes the connection.
func (c *Conn) readLMTPReplies(res *transport.Result) error {
	res.Finals = make([]mail.Reply, len(res.Rcpts))
	closing := false
	for i, rcpt := range res.Rcpts {
		if !rcpt.Positive() {
			continue
		}
		reply, err := c.readStep("smtp.dot", c.o.Timeouts.Dot)
		if err != nil {
			return c.fail(transport.PhaseDot, mail.Reply{}, err)
		}
		res.Finals[i] = reply
		closing = closing || reply.Code == 421
	}
	if closing {
		c.Close()
	}
	return nil
}
