package filter

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"quorumta/mail"
)

// Conn is a connection to a filter server, for use by one goroutine. The filter's timeout limits the total
// time spent in Read and Write since Begin, so time spent waiting for the client does not count. The user must
// report the outcome with RecordSuccess, Fail or Close.
type Conn struct {
	conn            net.Conn
	server          *server
	ctx             context.Context
	unbind          func() bool
	timeLeft        time.Duration
	outcomeRecorded bool
}

// Begin starts a new exchange: it resets the timeout, and closes the connection when ctx ends.
func (c *Conn) Begin(ctx context.Context) {
	c.timeLeft = c.server.owner.o.Timeout
	c.outcomeRecorded = false
	c.BindContext(ctx)
}

// BindContext closes the connection when ctx ends, replacing the previous context.
func (c *Conn) BindContext(ctx context.Context) {
	c.UnbindContext()
	c.ctx = ctx
	c.unbind = context.AfterFunc(ctx, func() { _ = c.conn.Close() })
}

// ResetTimeout restarts the timeout, for a server that has reported progress.
func (c *Conn) ResetTimeout() { c.timeLeft = c.server.owner.o.Timeout }

// UnbindContext lets the connection outlive its context, until the next Begin.
func (c *Conn) UnbindContext() {
	if c.unbind != nil {
		c.unbind()
	}
	c.unbind = nil
}

// Read implements io.Reader.
func (c *Conn) Read(p []byte) (int, error) { return c.timedIO(c.conn.Read, p) }

// Write implements io.Writer.
func (c *Conn) Write(p []byte) (int, error) { return c.timedIO(c.conn.Write, p) }

// timedIO runs a read or write within the remaining timeout, and deducts the time spent.
func (c *Conn) timedIO(op func([]byte) (int, error), p []byte) (int, error) {
	start := time.Now()
	if c.timeLeft <= 0 {
		return 0, c.wrapError(os.ErrDeadlineExceeded)
	}
	if err := c.conn.SetDeadline(start.Add(c.timeLeft)); err != nil {
		return 0, c.wrapError(err)
	}
	n, err := op(p)
	c.timeLeft -= time.Since(start)
	if err != nil {
		err = c.wrapError(err)
	}
	return n, err
}

// wrapError adds the server's address to err. If the context has ended, it returns the context's error
// instead.
func (c *Conn) wrapError(err error) error {
	switch {
	case c.ctx.Err() != nil:
		return c.ctx.Err()
	case err == io.EOF:
		return err // readers compare with io.EOF
	}
	return fmt.Errorf("%s: %w", c.server.address, err)
}

// CloseWrite shuts down the sending side, if the connection supports that.
func (c *Conn) CloseWrite() error {
	half, ok := c.conn.(interface{ CloseWrite() error })
	if !ok {
		return nil
	}
	if err := half.CloseWrite(); err != nil {
		return c.wrapError(err)
	}
	return nil
}

// ProtocolError returns an error for an invalid response, quoting its beginning.
func (c *Conn) ProtocolError(response string) error {
	const maxQuoted = 100
	return fmt.Errorf("%s: %w: %.*s", c.server.address, errProtocol, maxQuoted, mail.Printable(response))
}

// RecordSuccess records that the server handled the request. The connection stays open.
func (c *Conn) RecordSuccess() {
	if !c.outcomeRecorded {
		c.outcomeRecorded = true
		c.server.recordSuccess()
	}
}

// Fail closes the connection and returns err. It records a failure of the server unless the context has ended.
func (c *Conn) Fail(err error) error {
	if !c.outcomeRecorded && c.ctx.Err() == nil {
		c.outcomeRecorded = true
		c.server.recordFailure(err, false)
	}
	_ = c.Close()
	return err
}

// Close closes the connection without recording a success or a failure.
func (c *Conn) Close() error {
	if !c.outcomeRecorded {
		c.outcomeRecorded = true
		c.server.release()
	}
	c.UnbindContext()
	return c.conn.Close()
}

// drop closes the connection without changing the server's state at all.
func (c *Conn) drop() {
	c.outcomeRecorded = true
	_ = c.Close()
}
