package wire

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync"
	"syscall"
	"time"

	"quorumta/mail/repair"
)

const (
	// smallBufferBytes is the buffer size for commands, unless MaxCommandBytes is larger.
	smallBufferBytes = 4 << 10
	// largeBufferBytes is the buffer size for content.
	largeBufferBytes = 64 << 10
	// maxSkipFactor is the multiple of its limit after which an overlong line is no longer skipped.
	maxSkipFactor = 32
)

// Command line errors. errBareLF, errBareCR, errNUL and errTooLong leave the reader after the line.
var (
	errBareLF      = errors.New("line ends with a bare LF")
	errBareCR      = errors.New("line contains a bare CR")
	errNUL         = errors.New("line contains a NUL byte")
	errTooLong     = errors.New("a line is too long")
	errEndlessLine = errors.New("a line is too long and has no line ending")
	errNoBuffer    = errors.New("the read buffer of the SMTP connection is full")
)

// buffers holds the pools that readers share.
type buffers struct {
	small, large sync.Pool // of *[]byte
	repairs      repair.Pool
}

// reader buffers a client's input. Before each read that may block it calls before, which flushes replies and
// sets the deadline.
type reader struct {
	src             io.Reader
	socket          *socket // underlies src if it supports waiting without a buffer
	beforeRead      func() error
	pools           *buffers
	smallSize       int  // size of the small buffer; holds a command line
	allowsAuthLines bool // AUTH lines may be maxAuthLine long
	endings         lineEndings
	tryReadFunc     func(fd uintptr) bool // tryRead
	readErr         error                 // result of tryRead

	buf        []byte
	pooledBuf  *[]byte // buf, if it came from a pool
	large      bool
	r, w       int   // buf[r:w] is unread
	totalBytes int64 // bytes read so far
	// readAt is when the latest of them were read.
	readAt time.Time
	// clientHello is set if the input began with a TLS handshake record.
	clientHello bool
}

// buffered returns the bytes that can be read without blocking.
func (r *reader) buffered() []byte { return r.buf[r.r:r.w] }

// advance consumes n buffered bytes.
func (r *reader) advance(n int) { r.r += n }

// fill blocks until at least one more byte is buffered.
func (r *reader) fill() error {
	if r.r == r.w && !r.large && r.socket != nil {
		return r.awaitInput()
	}
	if r.buf == nil {
		r.swapBuffer(&r.pools.small, r.smallSize)
	}
	if r.r == r.w {
		r.r = 0
		r.w = 0
	}
	if r.w == len(r.buf) {
		r.w = copy(r.buf, r.buf[r.r:r.w])
		r.r = 0
	}
	if r.w == len(r.buf) {
		return errNoBuffer
	}
	if err := r.beforeRead(); err != nil {
		return err
	}
	// As in bufio, give up after many empty reads.
	for range 100 {
		n, err := r.src.Read(r.buf[r.w:])
		r.w += n
		r.totalBytes += int64(n)
		if n > 0 {
			r.readAt = time.Now()
			return nil
		}
		if err != nil {
			return err
		}
	}
	return io.ErrNoProgress
}

// ensureBuffered blocks until n bytes are buffered. n must be small.
func (r *reader) ensureBuffered(n int) error {
	for r.w-r.r < n {
		if err := r.fill(); err != nil {
			return err
		}
	}
	return nil
}

// awaitInput waits for input without holding a buffer, since most connections are idle most of the time.
func (r *reader) awaitInput() error {
	if err := r.beforeRead(); err != nil {
		return err
	}
	r.release()
	if r.tryReadFunc == nil {
		r.tryReadFunc = r.tryRead
	}
	if err := r.socket.raw.Read(r.tryReadFunc); err != nil {
		return err
	}
	return r.readErr
}

// tryRead makes a nonblocking read and reports whether it got data or an error. If not, it releases the
// buffer.
func (r *reader) tryRead(fd uintptr) bool {
	r.swapBuffer(&r.pools.small, r.smallSize)
	r.socket.fd = int(fd)
	n, err := r.src.Read(r.buf)
	r.socket.fd = noFD
	switch {
	case n > 0:
		r.readAt = time.Now()
		err = nil // TLS returns the error again on the next read
	case err == syscall.EAGAIN:
		r.release()
		return false
	}
	r.w = n
	r.totalBytes += int64(n)
	r.readErr = err
	return true
}

// swapBuffer moves the unread bytes to a buffer from pool and releases the old buffer.
func (r *reader) swapBuffer(pool *sync.Pool, size int) {
	p, _ := pool.Get().(*[]byte)
	if p == nil || len(*p) < size {
		b := make([]byte, size)
		p = &b
	}
	n := copy(*p, r.buffered())
	r.release()
	r.pooledBuf = p
	r.buf = *p
	r.w = n
}

// release returns the buffer to its pool and drops any unread bytes.
func (r *reader) release() {
	if r.pooledBuf != nil {
		if r.large {
			r.pools.large.Put(r.pooledBuf)
		} else {
			r.pools.small.Put(r.pooledBuf)
		}
	}
	r.pooledBuf = nil
	r.buf = nil
	r.large = false
	r.r = 0
	r.w = 0
}

// useLargeBuffer switches to a large buffer for content.
func (r *reader) useLargeBuffer() {
	if !r.large {
		r.swapBuffer(&r.pools.large, largeBufferBytes)
		r.large = true
	}
}

// releaseLargeBuffer returns the large buffer to its pool if the unread bytes fit in a small one.
func (r *reader) releaseLargeBuffer() {
	if !r.large {
		return
	}
	switch unread := r.w - r.r; {
	case unread == 0:
		r.release()
	case unread <= r.smallSize:
		r.swapBuffer(&r.pools.small, r.smallSize)
	}
}

// readLine reads a line of at most limit bytes including CRLF, and returns it without CRLF. It is valid until
// the next call. A bare LF ends the line with an error, since such a client is waiting for a reply.
func (r *reader) readLine(limit int) ([]byte, error) {
	searched := 0
	for {
		b := r.buffered()
		if i := bytes.IndexByte(b[searched:], '\n'); i >= 0 {
			end := searched + i + 1
			r.advance(end)
			if end > r.lineLimit(b, limit) {
				return nil, errTooLong
			}
			return r.checkLine(b[:end])
		}
		if len(b) >= r.lineLimit(b, limit) {
			return nil, r.skipLine(limit)
		}
		if len(b) >= r.smallSize {
			r.useLargeBuffer()
		}
		searched = len(b)
		if err := r.fill(); err != nil {
			return nil, err
		}
	}
}

// detectClientHello sets clientHello, if the buffer still has the start of the input (RFC 8446, section 5.1).
func (r *reader) detectClientHello() {
	if b := r.firstBytes(); len(b) > 0 {
		r.clientHello = bytes.HasPrefix(b, []byte{22, 3})
	}
}

// firstBytes returns the start of the input, or nil if the buffer no longer has it.
func (r *reader) firstBytes() []byte {
	if r.totalBytes != int64(r.w) {
		return nil
	}
	return r.buf[:r.w]
}

// lineLimit returns the maximum length of a line that starts with b. AUTH lines may be longer than limit.
func (r *reader) lineLimit(b []byte, limit int) int {
	const auth = "AUTH "
	if r.allowsAuthLines && len(b) >= len(auth) && strings.EqualFold(string(b[:len(auth)]), auth) {
		return max(limit, maxAuthLine)
	}
	return limit
}

// skipLine discards an overlong line and returns errTooLong, or errEndlessLine if it does not end.
func (r *reader) skipLine(limit int) error {
	for skipped := 0; skipped < limit*maxSkipFactor; {
		b := r.buffered()
		if i := bytes.IndexByte(b, '\n'); i >= 0 {
			r.advance(i + 1)
			return errTooLong
		}
		skipped += len(b)
		r.advance(len(b))
		if err := r.fill(); err != nil {
			return err
		}
	}
	return errEndlessLine
}

// checkLine strips the line ending from b, and rejects bare LF, bare CR and NUL. With errBareCR and errNUL it also
// returns the line.
func (r *reader) checkLine(b []byte) ([]byte, error) {
	b, err := r.cutLineEnding(b)
	if err != nil {
		return nil, err
	}
	if bytes.IndexByte(b, '\r') >= 0 {
		return b, errBareCR
	}
	if bytes.IndexByte(b, 0) >= 0 {
		return b, errNUL
	}
	return b, nil
}
