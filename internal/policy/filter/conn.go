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

// Conn is a connection to a filter's program. All that is waited for it, from Begin on, is
// bounded by the filter's time-out: the time in which a client sends does not count. One
// goroutine uses it. Whoever has it says in the end how it went, by Good, Bad or Close.
type Conn struct {
	conn   net.Conn
	server *server
	ctx    context.Context
	unbind func() bool
	left   time.Duration
	told   bool
}

// Begin has the time-out begin anew, and the connection end with ctx.
func (c *Conn) Begin(ctx context.Context) {
	c.left, c.told = c.server.of.o.Timeout, false
	c.Until(ctx)
}

// Until has the connection end with another context than before.
func (c *Conn) Until(ctx context.Context) {
	c.Rest()
	c.ctx = ctx
	c.unbind = context.AfterFunc(ctx, func() { _ = c.conn.Close() })
}

// Busy has the time-out begin anew: the server says that it is still at work.
func (c *Conn) Busy() { c.left = c.server.of.o.Timeout }

// Rest has the connection outlive its context, until the next Begin.
func (c *Conn) Rest() {
	if c.unbind != nil {
		c.unbind()
	}
	c.unbind = nil
}

// Read implements io.Reader.
func (c *Conn) Read(p []byte) (int, error) { return c.wait(c.conn.Read, p) }

// Write implements io.Writer.
func (c *Conn) Write(p []byte) (int, error) { return c.wait(c.conn.Write, p) }

func (c *Conn) wait(do func([]byte) (int, error), p []byte) (int, error) {
	began := time.Now()
	if c.left <= 0 {
		return 0, c.because(os.ErrDeadlineExceeded)
	}
	if err := c.conn.SetDeadline(began.Add(c.left)); err != nil {
		return 0, c.because(err)
	}
	n, err := do(p)
	c.left -= time.Since(began)
	if err != nil {
		err = c.because(err)
	}
	return n, err
}

// because says whose error that is; one that follows from the end of the context is that.
func (c *Conn) because(err error) error {
	switch {
	case c.ctx.Err() != nil:
		return c.ctx.Err()
	case err == io.EOF:
		return err // readers look for that
	}
	return fmt.Errorf("%s: %w", c.server.address, err)
}

// CloseWrite tells the server that nothing more comes.
func (c *Conn) CloseWrite() error {
	half, ok := c.conn.(interface{ CloseWrite() error })
	if !ok {
		return nil
	}
	if err := half.CloseWrite(); err != nil {
		return c.because(err)
	}
	return nil
}

// Nonsense is the error for an answer that is none.
func (c *Conn) Nonsense(answer string) error {
	const shown = 100
	return fmt.Errorf("%s: %w: %.*s", c.server.address, errNonsense, shown, mail.Printable(answer))
}

// Good says that the server has done what was asked. The connection stays open.
func (c *Conn) Good() {
	if !c.told {
		c.told = true
		c.server.well()
	}
}

// Bad closes the connection because of an error of its own or of the server, and returns
// that.
func (c *Conn) Bad(err error) error {
	if !c.told && c.ctx.Err() == nil {
		c.told = true
		c.server.lost(err, false)
	}
	_ = c.Close()
	return err
}

// Close closes the connection. Without Good or Bad before nothing is said of the server.
func (c *Conn) Close() error {
	if !c.told {
		c.told = true
		c.server.release()
	}
	c.Rest()
	return c.conn.Close()
}

// drop closes it, and nothing is noted of the server.
func (c *Conn) drop() {
	c.told = true
	_ = c.Close()
}
