package smtpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"quorumta/delivery/transport"
	"quorumta/mail"
)

const (
	// chunkSize is how much content goes into one chunk.
	chunkSize = 64 << 10
	// chunksAhead is how many chunks are sent before their replies are read:
	// 2 MiB are on their way when a server refuses one.
	chunksAhead = 32
	// defaultChunked is the size from which on content goes by BDAT. It wins
	// nothing for what is smaller: one more reply, against the chance to be
	// refused early and to keep the connection.
	defaultChunked = 256 << 10
)

// errRefused: a chunk was, and the server's word is in chunks.refused.
var errRefused = errors.New("the server rejected a BDAT chunk")

// chunks sends content by BDAT (RFC 3030), in chunks of chunkSize.
type chunks struct {
	c       *Conn
	buf     []byte // what the next chunk has so far
	open    int    // chunks that have not been answered
	taken   int    // chunks that have been answered well
	refused mail.Reply
	broken  *transport.Error
}

// chunked reports whether a message goes by BDAT: where the server offers it
// and the content is large. Nothing needs to be doubled then, a server can
// refuse while content is on its way, and the connection outlives that. Over a
// connection that has carried others it costs a round trip more, and pays from
// twice the size on.
func (c *Conn) chunked(m *transport.Message) bool {
	from := cmp.Or(c.o.Chunked, defaultChunked)
	if c.used {
		from *= 2
	}
	return c.ext.Chunking && !m.Plain && from > 0 && m.Size >= from
}

// again introduces us once more (RFC 5321, section 4.1.4) before a message goes by
// BDAT over a connection that has carried others. A second answer to one of those,
// come late, would pass for the answer to a chunk, and the message for delivered
// though it is refused. Only the answer to EHLO names extensions: it shows that
// replies are in step, as the 354 does where content goes by DATA.
func (c *Conn) again(m *transport.Message) error {
	if !c.used || !c.chunked(m) {
		return nil
	}
	reply, lines, err := c.askLines(c.introduction(), c.o.Timeouts.Hello)
	if err == nil && refusal(reply) {
		c.ext.Chunking = false // all else is as it was
		return nil
	}
	if err != nil || !reply.Positive() {
		return c.fail(transport.PhaseMail, reply, err)
	}
	ext := parseExtensions(lines[1:])
	if !ext.Chunking {
		return c.fail(transport.PhaseMail, mail.Reply{}, fmt.Errorf("%w: it replied to a second %s with %q", transport.ErrProtocol, c.introduction(), clip(reply.Text, 80)))
	}
	c.ext = ext
	c.used, c.needsReset = false, false // it is as good as new
	return nil
}

// chunks sends the content and, when every chunk was taken and the last look
// agrees, BDAT 0 LAST in the place of the final dot.
func (c *Conn) chunks(m *transport.Message, content io.Reader, res *transport.Result) error {
	w := chunks{c: c, buf: make([]byte, 0, chunkSize)}
	out := lines{w: &w}
	var err error
	if res.Sent, err = out.from(content, c.block()); err == nil {
		err = w.finish()
	}
	switch {
	case w.broken != nil:
		return w.broken
	case errors.Is(err, errRefused):
		c.needsReset = true
		res.Final = w.refused
		return w.settle()
	case errors.As(err, new(sourceError)):
		return c.fail(transport.PhaseContent, mail.Reply{}, err)
	case err != nil:
		return w.cut(res, err)
	case c.hasUnread():
		reply, err := c.unasked()
		return c.fail(transport.PhaseContent, reply, err)
	}
	return c.end(m, res, "BDAT 0 LAST")
}

// Write implements io.Writer.
func (w *chunks) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		k := min(len(p), chunkSize-len(w.buf))
		w.buf = append(w.buf, p[:k]...)
		p = p[k:]
		if len(w.buf) < chunkSize {
			break
		}
		if err := w.send(); err != nil {
			return 0, err
		}
	}
	return n, nil
}

// finish sends the rest and waits until everything has been taken.
func (w *chunks) finish() error {
	if len(w.buf) > 0 {
		if err := w.send(); err != nil {
			return err
		}
	}
	for w.open > 0 {
		if err := w.hear(); err != nil {
			return err
		}
	}
	return nil
}

// send sends a chunk, and reads a reply where enough are awaited.
func (w *chunks) send() error {
	out := w.c.w
	_, _ = out.WriteString("BDAT " + strconv.Itoa(len(w.buf)) + "\r\n") // Flush tells the error
	_, _ = out.Write(w.buf)
	if err := out.Flush(); err != nil {
		return err
	}
	w.buf = w.buf[:0]
	ahead := 0
	if w.c.ext.Pipelining {
		ahead = chunksAhead
	}
	if w.open++; w.open > ahead {
		return w.hear()
	}
	return nil
}

// hear reads the reply to a chunk. A server that offers CHUNKING and does not
// know BDAT has taken content for commands: that says nothing of the message.
func (w *chunks) hear() error {
	reply, _, err := w.c.read(w.c.o.Timeouts.Block)
	w.open--
	switch {
	case err != nil || reply.Code == 421:
		w.broken = w.c.fail(transport.PhaseContent, reply, err)
		return w.broken
	case reply.Positive():
		w.taken++
		return nil
	case w.taken == 0 && reply.Code >= 500 && reply.Code <= 504:
		err := fmt.Errorf("%w: it advertises CHUNKING but replied to BDAT with %d", transport.ErrProtocol, reply.Code)
		w.broken = w.c.fail(transport.PhaseContent, reply, err)
		return w.broken
	}
	w.refused = reply
	return errRefused
}

// cut is the end of a connection that takes no more: the first refusal among the
// replies that are left tells why.
func (w *chunks) cut(res *transport.Result, err error) error {
	for ; w.open > 1; w.open-- {
		reply, _, e := w.c.read(time.Second)
		if e != nil {
			break
		}
		if refusal(reply) {
			w.c.Close()
			res.Final = reply
			return nil
		}
	}
	return w.c.interrupted(res, err)
}

// settle reads what is said to the chunks behind the one that was refused.
func (w *chunks) settle() error {
	for ; w.open > 0; w.open-- {
		reply, _, err := w.c.read(w.c.o.Timeouts.Block)
		if err == nil && reply.Code != 421 {
			continue
		}
		if w.c.ctx.Err() != nil {
			return w.c.fail(transport.PhaseContent, reply, context.Cause(w.c.ctx))
		}
		w.c.Close() // the message's refusal stands
		return nil
	}
	return nil
}
