package wire

import (
	"errors"
	"io"
	"strconv"
	"strings"
)

// errReset means that the client aborted the message between two chunks.
var errReset = errors.New("the client aborted the message")

// chunkReader concatenates BDAT chunks (RFC 3030). Between chunks it sends the reply and reads the next
// command. It appends CRLF to content that lacks a final one, so that it can be relayed with DATA.
type chunkReader struct {
	c     *Conn
	guard guard
	left  int64 // unread bytes of the current chunk
	size  int64 // size of the current chunk
	last  bool  // the current chunk is the last
	err   error // connection error or errReset
}

// bdat handles a BDAT command and the following ones up to LAST.
func (c *Conn) bdat(arg string) {
	size, last, ok := parseChunk(arg)
	if !ok || c.mended { // normalizing line endings invalidates the byte count
		c.unknownChunk()
		return
	}
	r := &chunkReader{c: c, guard: newGuard(c.o.MaxMessage, c.o.MaxLine)}
	withheld := c.offers().Withholds("CHUNKING")
	if !c.tx.open || c.tx.recipients == 0 || withheld {
		// The chunk follows whatever the reply is (RFC 3030, section 2).
		r.begin(size, last)
		if err := r.finish(); err != nil {
			c.contentBroken(err, r.guard.fault)
			return
		}
		if withheld {
			c.give(500, 5, 5, 2, "Command not recognized")
			return
		}
		c.ready()
		return
	}
	c.in.enlarge()
	r.begin(size, last)
	err := whole(c.session.Data(r), r.last && r.left == 0)
	c.answered = present{verb: "DOT"}
	switch broken := r.finish(); {
	case r.err == errReset:
		// The command that aborted the message is pending and is handled next.
		c.reset()
	case broken != nil:
		c.contentBroken(broken, r.guard.fault)
	default:
		c.contentEnded(err, r.guard.fault)
	}
}

// parseChunk parses the BDAT argument, "size [LAST]".
func parseChunk(arg string) (size int64, last, ok bool) {
	number, rest, _ := strings.Cut(arg, " ")
	n, err := strconv.ParseUint(number, 10, 63)
	rest = strings.Trim(rest, " ")
	last = strings.EqualFold(rest, "LAST")
	return int64(n), last, err == nil && (rest == "" || last)
}

// rejectInvalidChunk replies 501 and closes the connection. The chunk's length is unknown, and its bytes must
// not be parsed as commands.
func (c *Conn) unknownChunk() {
	c.give(501, 5, 5, 4, "Syntax: BDAT size [LAST]; closing")
	c.closing = true
}

// beginChunk starts a chunk and checks its size against the message size limit.
func (r *chunkReader) begin(size int64, last bool) {
	r.left, r.size, r.last = size, size, last
	r.c.waitFor(true)
	if size > r.guard.max-r.guard.size {
		r.guard.fail(tooBig)
	}
}

// Read implements io.Reader.
func (r *chunkReader) Read(p []byte) (int, error) {
	if len(p) < 2 {
		return 0, io.ErrShortBuffer // the final CRLF needs two bytes
	}
	for r.left == 0 && !r.last && r.err == nil && r.guard.fault == sound {
		r.err = r.nextChunk()
	}
	switch {
	case r.guard.fault != sound:
		return 0, r.guard.fault.reply()
	case r.err != nil:
		return 0, r.err
	case r.left == 0:
		return r.end(p)
	}
	n, err := r.take(p)
	if r.guard.fault != sound {
		return 0, r.guard.fault.reply()
	}
	return n, err
}

// readEnd implements Read after the last chunk: it returns a missing final CRLF, then io.EOF.
func (r *chunkReader) end(p []byte) (int, error) {
	r.c.in.shrink() // the session now waits for its commit
	r.guard.end()
	if r.guard.fault != sound {
		return 0, r.guard.fault.reply()
	}
	if r.guard.col == 0 {
		return 0, io.EOF
	}
	n := copy(p, "\r\n")
	r.guard.col = 0
	return n, nil
}

// readChunk reads from the current chunk, which must have bytes left.
func (r *chunkReader) take(p []byte) (int, error) {
	in := &r.c.in
	if len(in.buffered()) == 0 {
		if r.err = unexpected(in.fill()); r.err != nil {
			return 0, r.err
		}
	}
	b := in.buffered()
	b = b[:min(int64(len(b)), int64(len(p)), r.left)]
	r.guard.scan(b)
	copy(p, b)
	in.advance(len(b))
	r.left -= int64(len(b))
	return len(b), nil
}

// nextChunk acknowledges the current chunk and handles commands up to the next BDAT.
func (r *chunkReader) nextChunk() error {
	c := r.c
	c.answered = present{verb: "BDAT"}
	c.give(250, 2, 0, 0, strconv.FormatInt(r.size, 10)+" octets received")
	for !c.closing {
		cmd, err := c.next()
		if err != nil {
			return unexpected(err)
		}
		switch cmd.verb {
		case "BDAT":
			size, last, ok := parseChunk(cmd.arg)
			if !ok {
				c.unknownChunk()
				return io.ErrUnexpectedEOF
			}
			c.in.enlarge()
			r.begin(size, last)
			return nil
		case "NOOP":
			c.give(250, 2, 0, 0, "Ok")
		case "RSET", "QUIT", "EHLO", "HELO":
			c.pending = &cmd
			return errReset
		default:
			c.give(503, 5, 5, 1, "Expected BDAT or RSET")
		}
	}
	return io.ErrUnexpectedEOF
}

// discardRest reads and drops the rest of the current chunk. Later chunks will find no transaction.
func (r *chunkReader) finish() error {
	if r.err != nil {
		return r.err
	}
	if r.guard.fault != sound && r.left > 2*r.guard.max+largeBuffer {
		return errTooMuch
	}
	if r.left == 0 {
		return nil
	}
	scratch := make([]byte, 4<<10)
	for r.left > 0 {
		if _, err := r.take(scratch); err != nil {
			return err
		}
	}
	return nil
}
