package wire

import (
	"context"

	"quorumta/smtp/wire/parameter"
)

// Hearer is the former name of UnknownCommandHandler.
//
// Deprecated: Use [UnknownCommandHandler].
type Hearer = UnknownCommandHandler

// Recorded is the former name of NewReplayConn.
//
// Deprecated: Use [NewReplayConn].
func Recorded(ctx context.Context, login string) *Conn { return NewReplayConn(ctx, login) }

// Attend is the former name of WatchDisconnect.
//
// Deprecated: Use [Conn.WatchDisconnect].
func (c *Conn) Attend(ctx context.Context) (watchCtx context.Context, stop func()) {
	return c.WatchDisconnect(ctx)
}

// Mend is the former name of AllowBareLF.
//
// Deprecated: Use [Conn.AllowBareLF].
func (c *Conn) Mend() { c.AllowBareLF() }

// Wishes is the former name of ExtraMailOptions.
//
// Deprecated: Use [Conn.ExtraMailOptions].
func (c *Conn) Wishes() parameter.ExtraMailOptions { return c.ExtraMailOptions() }
