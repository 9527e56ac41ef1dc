package wire

import (
	"bufio"
	"crypto/tls"
	"net"
	"sync"
)

const (
	// recordSize is the maximum payload of a TLS record (RFC 8446, section 5.1), and the unit in which TLS
	// reads and writes.
	recordSize = 16 << 10
	// burstSize is the size of one batched read or write. Most entries fit into it.
	burstSize = 64 << 10
)

// batchingConn is a connection below TLS that sends the records of one write together. Sent separately, each
// would cost a system call and wake the receiver.
type batchingConn struct {
	net.Conn
	in *bufio.Reader // owned by the reader; nil if reads are unbuffered

	// mu guards the rest. It is held during network writes to keep the records in order.
	mu       sync.Mutex
	out      []byte
	batching bool
	closing  bool  // the connection is closing, so nothing more is batched
	err      error // a batch was not sent, which invalidates all later data
}

// enableReadBuffer buffers all later reads. It must not be called during a read.
func (b *batchingConn) enableReadBuffer() { b.in = bufio.NewReaderSize(b.Conn, burstSize) }

// Read implements net.Conn.
func (b *batchingConn) Read(p []byte) (int, error) {
	if b.in == nil {
		return b.Conn.Read(p)
	}
	return b.in.Read(p)
}

// Write implements net.Conn.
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
		b.out = make([]byte, 0, burstSize+2*recordSize)
	}
	b.out = append(b.out, p...)
	if len(b.out) >= burstSize {
		return len(p), b.flushLocked()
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
	return b.flushLocked()
}

// flushLocked sends the buffered data. An error is permanent.
func (b *batchingConn) flushLocked() error {
	if b.err == nil && len(b.out) > 0 {
		_, b.err = b.Conn.Write(b.out)
	}
	b.out = b.out[:0]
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
	if sent := c.transport.flush(); err == nil && sent != nil {
		return 0, sent
	}
	return n, err
}

// Close implements net.Conn.
func (c batchingTLSConn) Close() error {
	c.transport.prepareClose()
	return c.Conn.Close()
}
