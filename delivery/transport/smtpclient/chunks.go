package smtpclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"quorumta/delivery/transport"
	"quorumta/internal/crlf"
	"quorumta/internal/textutil"
	"quorumta/mail"
)

const (
	// chunkSize is the size of a BDAT chunk in bytes.
	chunkSize = 64 << 10
	// chunkOffset is the space before a chunk for its command, so that both are sent in one write.
	chunkOffset = len("BDAT 65536\r\n")
	// maxPipelinedChunks is how many chunks are pipelined before a reply is read, so up to 2 MiB are in flight when
	// the server rejects one.
	maxPipelinedChunks = 32
	// defaultMinBDATBytes is the minimum size for using BDAT. For smaller messages the extra reply outweighs the
	// chance of an early rejection that keeps the connection open.
	defaultMinBDATBytes = 256 << 10
)

// errChunkRejected means that a chunk was rejected. The reply is in chunkWriter.rejection.
var errChunkRejected = errors.New("the server rejected a BDAT chunk")

// chunkWriter sends content with BDAT (RFC 3030) in chunks of chunkSize.
type chunkWriter struct {
	c           *Conn
	buf         []byte // chunkOffset bytes, then the data for the next chunk
	outstanding int    // chunks awaiting a reply
	accepted    int    // chunks accepted
	rejection   mail.Reply
	err         *transport.Error
}

// useBDAT reports whether m is sent with BDAT: the server must offer it and the message must be large. BDAT
// needs no dot-stuffing and lets the server reject a message early without losing the connection. On a reused
// connection it costs an extra round trip, so the threshold doubles.
func (c *Conn) useBDAT(m *transport.Message) bool {
	from := cmp.Or(c.o.MinBDATBytes, defaultMinBDATBytes)
	if c.used {
		from *= 2
	}
	return c.ext.Chunking && !m.NoChunking && from > 0 && m.Size >= from
}

// resyncBeforeBDAT repeats EHLO (RFC 5321, section 4.1.4) before using BDAT on a reused connection. A late
// duplicate reply to an earlier message could otherwise be taken for a chunk's reply, and a rejected message
// would count as delivered. Only the EHLO reply lists extensions, so it proves that replies are in sync, as
// 354 does for DATA.
func (c *Conn) resyncBeforeBDAT(m *transport.Message) error {
	if !c.used || !c.useBDAT(m) {
		return nil
	}
	reply, lines, err := c.commandStep("smtp.hello", c.helloCommand(), c.o.Timeouts.Hello)
	if err == nil && isRejection(reply) {
		c.ext.Chunking = false // the rest of the session state is unchanged
		return nil
	}
	if err != nil || !reply.Positive() {
		return c.fail(transport.PhaseMail, reply, err)
	}
	ext := parseExtensions(lines[1:])
	if !ext.Chunking {
		return c.fail(transport.PhaseMail, mail.Reply{}, fmt.Errorf("%w: it no longer advertises CHUNKING after a second %s: %q",
			transport.ErrProtocol, c.helloCommand(), textutil.Truncate(reply.Text, 80)))
	}
	c.ext = ext
	c.used = false
	c.needsReset = false // EHLO has reset the session
	return nil
}

// sendBDAT sends the content in chunks. Once all are accepted and the fencing check passes, it sends BDAT 0
// LAST in place of the final dot.
func (c *Conn) sendBDAT(m *transport.Message, content io.Reader, res *transport.Result) error {
	w := chunkWriter{c: c, buf: make([]byte, chunkOffset, chunkOffset+chunkSize)}
	out := crlf.Writer{W: &w}
	span := c.startStep("smtp.content")
	var err error
	res.SentBytes, err = copyContent(&out, content, c.contentBuffer())
	if err == nil {
		err = w.finish()
	}
	endStep(span, w.rejection, err)
	switch {
	case w.err != nil:
		return w.err
	case errors.Is(err, errChunkRejected):
		c.needsReset = true
		res.Final = w.rejection
		return w.drainReplies()
	case errors.As(err, new(sourceError)):
		return c.fail(transport.PhaseContent, mail.Reply{}, err)
	case err != nil:
		return w.handleWriteError(res, err)
	case c.hasUnread():
		reply, err := c.readUnsolicited()
		return c.fail(transport.PhaseContent, reply, err)
	}
	return c.endMessage(m, res, "BDAT 0 LAST")
}

// Write implements io.Writer.
func (w *chunkWriter) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		k := min(len(p), cap(w.buf)-len(w.buf))
		w.buf = append(w.buf, p[:k]...)
		p = p[k:]
		if len(w.buf) < cap(w.buf) {
			break
		}
		if err := w.sendChunk(); err != nil {
			return 0, err
		}
	}
	return n, nil
}

// finish sends the buffered data and waits until all chunks are accepted.
func (w *chunkWriter) finish() error {
	if len(w.buf) > chunkOffset {
		if err := w.sendChunk(); err != nil {
			return err
		}
	}
	for w.outstanding > 0 {
		if err := w.readChunkReply(); err != nil {
			return err
		}
	}
	return nil
}

// sendChunk sends the buffered chunk, and reads a reply if too many are outstanding.
func (w *chunkWriter) sendChunk() error {
	out := w.c.w
	command := "BDAT " + strconv.Itoa(len(w.buf)-chunkOffset)
	w.c.transcript.command(command)
	w.c.transcript.beginConfidential("[content withheld]")
	start := chunkOffset - len(command) - len("\r\n")
	copy(w.buf[start:], command+"\r\n")
	_, _ = out.Write(w.buf[start:]) // Flush reports any error
	if err := out.Flush(); err != nil {
		return err
	}
	w.buf = w.buf[:chunkOffset]
	window := 0
	if w.c.ext.Pipelining {
		window = maxPipelinedChunks
	}
	w.outstanding++
	if w.outstanding > window {
		return w.readChunkReply()
	}
	return nil
}

// readChunkReply reads the reply to one chunk. A 500 to 504 reply to the first chunk is a protocol error and
// not a rejection: the server does not know BDAT and has parsed the content as commands.
func (w *chunkWriter) readChunkReply() error {
	reply, _, err := w.c.readReplyWithin(w.c.o.Timeouts.Block)
	w.outstanding--
	switch {
	case err != nil || reply.Code == 421:
		w.err = w.c.fail(transport.PhaseContent, reply, err)
		return w.err
	case reply.Positive():
		w.accepted++
		return nil
	case w.accepted == 0 && reply.Code >= 500 && reply.Code <= 504:
		err := fmt.Errorf("%w: it advertises CHUNKING but replied to BDAT with %d", transport.ErrProtocol, reply.Code)
		w.err = w.c.fail(transport.PhaseContent, reply, err)
		return w.err
	}
	w.rejection = reply
	return errChunkRejected
}

// handleWriteError looks for a rejection among the outstanding replies after a write has failed, and makes it
// the result.
func (w *chunkWriter) handleWriteError(res *transport.Result, err error) error {
	for ; w.outstanding > 1; w.outstanding-- {
		reply, _, e := w.c.readReplyWithin(time.Second)
		if e != nil {
			break
		}
		if isRejection(reply) {
			w.c.Close()
			res.Final = reply
			return nil
		}
	}
	return w.c.handleInterruption(res, err)
}

// drainReplies reads the replies to the chunks that were sent after a rejected one.
func (w *chunkWriter) drainReplies() error {
	for ; w.outstanding > 0; w.outstanding-- {
		reply, _, err := w.c.readReplyWithin(w.c.o.Timeouts.Block)
		if err == nil && reply.Code != 421 {
			continue
		}
		if w.c.ctx.Err() != nil {
			return w.c.fail(transport.PhaseContent, reply, context.Cause(w.c.ctx))
		}
		w.c.Close() // the rejection of the message still stands
		return nil
	}
	return nil
}
