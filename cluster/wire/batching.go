package wire

import (
	"crypto/tls"
	"io"
	"net"
	"sync"
)

const (
	// recordSize is the maximum payload of a TLS record (RFC 8446, section 5.1), and the unit in which TLS
	// reads and writes.
	recordSize = 16 << 10
	// burstSize is the size at which a batch is sent.
	burstSize = 256 << 10
	// readBufferSize is the size of a connection's own read buffer. Most entries fit into it.
	readBufferSize = 64 << 10
)

// burstBuffer holds a batch, including the record that completes it.
type burstBuffer [burstSize + 2*recordSize]byte

// burstPool lends buffers to connections for the time of a transfer, so that idle ones hold none. The zero value is
// ready.
type burstPool struct{ free sync.Pool }

func (p *burstPool) get() *burstBuffer {
	if buf, ok := p.free.Get().(*burstBuffer); ok {
		return buf
	}
	return new(burstBuffer)
}

func (p *burstPool) put(buf *burstBuffer) { p.free.Put(buf) }

// burstReader is a buffered reader that borrows a larger buffer while reads keep filling the one in use.
type burstReader struct {
	src      io.Reader
	pool     *burstPool
	own      []byte
	borrowed *burstBuffer
	unread   []byte
	filled   bool  // the last read filled its buffer
	err      error // of the last read; returned after its data
}

// Read implements io.Reader.
func (r *burstReader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 && r.err == nil {
		buf := r.nextBuffer()
		n, err := r.src.Read(buf)
		r.unread = buf[:n]
		r.filled = n == len(buf)
		r.err = err
	}
	if len(r.unread) == 0 {
		err := r.err
		r.err = nil // a timeout is not permanent
		return 0, err
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// nextBuffer returns the buffer for the next read. No data may be unread.
func (r *burstReader) nextBuffer() []byte {
	if r.filled {
		if r.borrowed == nil {
			r.borrowed = r.pool.get()
		}
		return r.borrowed[:]
	}
	if r.borrowed != nil {
		r.pool.put(r.borrowed)
		r.borrowed = nil
		r.unread = nil // it points into that buffer
	}
	return r.own
}

// batchingConn is a connection below TLS that sends the records of one write together. Sent separately, each
// would cost a system call and wake the receiver.
type batchingConn struct {
	net.Conn
	pool *burstPool
	in   *burstReader // owned by the reader; nil if reads are unbuffered

	// mu guards the rest. It is held during network writes to keep the records in order.
	mu       sync.Mutex
	out      *burstBuffer // nil outside a batch
	outLen   int
	batching bool
	closing  bool  // the connection is closing, so nothing more is batched
	err      error // a batch was not sent, which invalidates all later data
}

// enableReadBuffer buffers all later reads. It must not be called during a read.
func (b *batchingConn) enableReadBuffer() {
	b.in = &burstReader{src: b.Conn, pool: b.pool, own: make([]byte, readBufferSize)}
}

// Read implements net.Conn.
func (b *batchingConn) Read(p []byte) (int, error) {
	if b.in == nil {
		return b.Conn.Read(p)
	}
	return b.in.Read(p)
}

// Write implements net.Conn. During a batch it buffers the data, and sends it only when burstSize bytes have accumulated.
func (b *batchingConn) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.err != nil:
		return 0, b.err
	case !b.batching:
		return b.Conn.Write(p)
	}
	if b.out == nil {
		b.out = b.pool.get()
	}
	for rest := p; len(rest) > 0; {
		n := copy(b.out[b.outLen:], rest)
		b.outLen += n
		rest = rest[n:]
		if b.outLen < burstSize {
			break
		}
		if err := b.flushLocked(); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// beginBatch buffers writes until flush is called.
func (b *batchingConn) beginBatch() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.batching = !b.closing
}

// flush ends the batch and sends the buffered data.
func (b *batchingConn) flush() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.batching = false
	err := b.flushLocked()
	if b.out != nil {
		b.pool.put(b.out)
		b.out = nil
	}
	return err
}

// flushLocked sends the buffered data. An error is permanent.
func (b *batchingConn) flushLocked() error {
	if b.err == nil && b.outLen > 0 {
		_, b.err = b.Conn.Write(b.out[:b.outLen])
	}
	b.outLen = 0
	return b.err
}

// prepareClose must be called before TLS sends its close alert, which must not wait for a stuck write. If a
// write is in progress, it closes the connection immediately, as crypto/tls does.
func (b *batchingConn) prepareClose() {
	if !b.mu.TryLock() {
		_ = b.Conn.Close()
		return
	}
	defer b.mu.Unlock()
	b.closing = true
	if b.batching {
		b.err = net.ErrClosed
	}
}

// batchingTLSConn is a TLS connection that batches the records of large writes. Only one goroutine may write.
type batchingTLSConn struct {
	*tls.Conn
	transport *batchingConn
}

// Write implements net.Conn.
func (c batchingTLSConn) Write(p []byte) (int, error) {
	if len(p) <= recordSize {
		return c.Conn.Write(p)
	}
	c.transport.beginBatch()
	n, err := c.Conn.Write(p)
	if flushErr := c.transport.flush(); err == nil && flushErr != nil {
		return 0, flushErr
	}
	return n, err
}

// Close implements net.Conn.
func (c batchingTLSConn) Close() error {
	c.transport.prepareClose()
	return c.Conn.Close()
}
