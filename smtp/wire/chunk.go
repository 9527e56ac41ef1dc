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
	c           *Conn
	validator   contentValidator
	unreadBytes int64 // unread bytes of the current chunk
	size        int64 // size of the current chunk
	isLast      bool  // the current chunk is the last
	err         error // connection error or errReset
	appended    int   // bytes of a missing final CRLF that have been read
}

// handleBDAT handles a BDAT command and the following ones up to LAST.
func (c *Conn) handleBDAT(arg string) {
	size, last, ok := parseChunk(arg)
	if !ok || c.allowsBareLF() { // CHUNKING has not been offered
		c.rejectInvalidChunk()
		return
	}
	r := &chunkReader{c: c, validator: newContentValidator(c.o.MaxMessageBytes, c.o.MaxLineBytes)}
	withheld := c.offers().Withholds("CHUNKING")
	if !c.tx.open || c.tx.recipients == 0 || withheld {
		// The chunk follows whatever the reply is (RFC 3030, section 2).
		r.beginChunk(size, last)
		if err := r.discardRest(); err != nil {
			c.abortContent(err, r.validator.violation)
			return
		}
		if withheld {
			c.replyStatus(500, 5, 5, 2, "Command not recognized")
			return
		}
		c.requireRecipients()
		return
	}
	c.in.useLargeBuffer()
	r.beginChunk(size, last)
	err := requireFullRead(c.session.Data(c.contentForSession(r, &r.validator)), r.isLast && r.unreadBytes == 0)
	c.current = currentCommand{verb: "DOT"}
	switch readErr := r.discardRest(); {
	case r.err == errReset:
		// The command that aborted the message is pending and is handled next.
		c.reset()
	case readErr != nil:
		c.abortContent(readErr, r.validator.violation)
	default:
		c.replyToContent(err, r.validator.violation)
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
func (c *Conn) rejectInvalidChunk() {
	c.replyStatus(501, 5, 5, 4, "Syntax: BDAT size [LAST]; closing")
	c.closing = true
}

// beginChunk starts a chunk and checks its size against the message size limit.
func (r *chunkReader) beginChunk(size int64, last bool) {
	r.unreadBytes = size
	r.size = size
	r.isLast = last
	r.c.startTimeout(true)
	if size > r.validator.maxBytes-r.validator.size {
		r.validator.fail(tooBig)
	}
}

// Read implements io.Reader. It returns the content of successive BDAT chunks, and fails with the SMTP reply as soon as
// the content violates a rule.
func (r *chunkReader) Read(p []byte) (int, error) {
	for r.unreadBytes == 0 && !r.isLast && r.err == nil && r.validator.violation == noError {
		r.err = r.nextChunk()
	}
	switch {
	case r.validator.violation != noError:
		return 0, r.validator.violation.reply()
	case r.err != nil:
		return 0, r.err
	case r.unreadBytes == 0:
		return r.readEnd(p)
	}
	n, err := r.readChunk(p)
	if r.validator.violation != noError {
		return 0, r.validator.violation.reply()
	}
	return n, err
}

// readEnd implements Read after the last chunk: it returns a missing final CRLF, then io.EOF.
func (r *chunkReader) readEnd(p []byte) (int, error) {
	r.c.in.releaseLargeBuffer() // the session now waits for its commit
	r.validator.checkEnd()
	if r.validator.violation != noError {
		return 0, r.validator.violation.reply()
	}
	rest := "\r\n"[r.appended:]
	if r.validator.col == 0 || rest == "" || r.validator.willRepair { // a repair adds it only to text
		return 0, io.EOF
	}
	n := copy(p, rest)
	r.appended += n
	return n, nil
}

// readChunk reads from the current chunk, which must have bytes left.
func (r *chunkReader) readChunk(p []byte) (int, error) {
	in := &r.c.in
	if len(in.buffered()) == 0 {
		r.err = unexpectedEOF(in.fill())
		if r.err != nil {
			return 0, r.err
		}
	}
	b := in.buffered()
	b = b[:min(int64(len(b)), int64(len(p)), r.unreadBytes)]
	r.validator.scan(b)
	copy(p, b)
	in.advance(len(b))
	r.unreadBytes -= int64(len(b))
	return len(b), nil
}

// nextChunk acknowledges the current chunk and handles commands up to the next BDAT.
func (r *chunkReader) nextChunk() error {
	c := r.c
	c.current = currentCommand{verb: "BDAT"}
	c.replyStatus(250, 2, 0, 0, strconv.FormatInt(r.size, 10)+" octets received")
	for !c.closing {
		cmd, err := c.readCommand()
		if err != nil {
			return unexpectedEOF(err)
		}
		switch cmd.verb {
		case "BDAT":
			size, last, ok := parseChunk(cmd.arg)
			if !ok {
				c.rejectInvalidChunk()
				return io.ErrUnexpectedEOF
			}
			c.in.useLargeBuffer()
			r.beginChunk(size, last)
			return nil
		case "NOOP":
			c.replyStatus(250, 2, 0, 0, "Ok")
		case "RSET", "QUIT", "EHLO", "HELO":
			c.pending = &cmd
			return errReset
		default:
			c.replyStatus(503, 5, 5, 1, "Expected BDAT or RSET")
		}
	}
	return io.ErrUnexpectedEOF
}

// discardRest reads and drops the rest of the current chunk. Later chunks will find no transaction.
func (r *chunkReader) discardRest() error {
	if r.err != nil {
		return r.err
	}
	if r.validator.violation != noError && r.unreadBytes > r.c.discardLimit() {
		return errExcessData
	}
	if r.unreadBytes == 0 {
		return nil
	}
	scratch := make([]byte, 4<<10)
	for r.unreadBytes > 0 {
		if _, err := r.readChunk(scratch); err != nil {
			return err
		}
	}
	return nil
}
