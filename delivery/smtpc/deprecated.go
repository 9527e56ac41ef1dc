package smtpc

import (
	"context"

	"quorumta/delivery/transport"
	"quorumta/mail"
)

// Takes is the former name of ProbeRecipient.
//
// Deprecated: Use [Conn.ProbeRecipient].
func (c *Conn) Takes(ctx context.Context, to mail.Address) (transport.Result, error) {
	return c.ProbeRecipient(ctx, to)
}
