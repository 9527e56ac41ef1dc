package smtpclient

import (
	"errors"
	"net"
	"os"
	"syscall"
)

const (
	// blockSize is the size of the write buffer, and the most data that one block timeout covers. Content that is
	// still buffered is written together with the final dot.
	blockSize = 32 << 10
	// burstSize is the size of the pieces in which large content bypasses the write buffer.
	burstSize = 128 << 10
)

// canBurst reports whether more than a block can be written with one system call. TLS makes one for each record.
func (c *Conn) canBurst() bool { return c.tls == nil && c.socket.raw != nil }

// timedWriter applies the block timeout to each block of a write.
type timedWriter struct{ c *Conn }

// Write implements io.Writer.
func (w timedWriter) Write(p []byte) (int, error) {
	written := 0
	for written < len(p) {
		if w.c.interruptible && w.c.socket.raw != nil && w.c.hasUnread() {
			return written, errInterrupted
		}
		n, err := w.writeSome(p[written:])
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// writeSome writes as much of p as the kernel takes at once. If it has to wait, it writes only one block, so that
// the timeout demands the same speed of a link whatever the size of p.
func (w timedWriter) writeSome(p []byte) (int, error) {
	w.c.setTimeout(w.c.o.Timeouts.Block)
	if len(p) > blockSize && w.c.canBurst() {
		n, err := w.c.socket.writeAvailable(p)
		if n > 0 || err != nil {
			return n, err
		}
	}
	return w.c.nc.Write(p[:min(len(p), blockSize)])
}

// writeAvailable writes without waiting, and returns 0 if the send buffer is full.
func (s *socket) writeAvailable(p []byte) (int, error) {
	var n int
	var writeErr error
	err := s.raw.Write(func(fd uintptr) bool {
		n, writeErr = syscall.Write(int(fd), p)
		return true
	})
	switch {
	case err != nil:
		return 0, err
	case errors.Is(writeErr, syscall.EAGAIN), errors.Is(writeErr, syscall.EINTR):
		return 0, nil
	case writeErr != nil:
		local := s.LocalAddr()
		return 0, &net.OpError{Op: "write", Net: local.Network(), Source: local, Addr: s.RemoteAddr(), Err: os.NewSyscallError("write", writeErr)}
	}
	return n, nil
}
