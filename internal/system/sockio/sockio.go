// Package sockio reads and writes TCP sockets without announcing the system calls to Go's scheduler.
//
// Package net announces each call as one that may block, although its sockets are nonblocking. In a process
// that was idle, this wakes the runtime's monitor thread, which then polls every 20 µs and hands the processor
// of a slower call to another thread. Under light load, that happens for nearly every packet. Waiting,
// deadlines and Close still go through the runtime's poller.
package sockio

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
)

// maxDirectBytes is the largest buffer for an unannounced call, during which the goroutine cannot be preempted.
const maxDirectBytes = 128 << 10

// Conn is a TCP connection whose Read and Write behave like those of net.TCPConn. It is safe for concurrent use.
type Conn struct {
	*net.TCPConn
	raw     syscall.RawConn // nil if the connection is invalid
	in, out *transfer
}

// Wrap returns c as a Conn. The socket must stay in nonblocking mode.
func Wrap(c *net.TCPConn) Conn {
	raw, _ := c.SyscallConn() // Read and Write report an invalid connection
	in := new(transfer)
	in.step = in.read
	out := new(transfer)
	out.step = out.write
	return Conn{TCPConn: c, raw: raw, in: in, out: out}
}

// Read implements net.Conn.
func (c Conn) Read(b []byte) (int, error) {
	if !c.isDirect(b) {
		return c.TCPConn.Read(b)
	}
	t := c.in
	t.begin(b)
	defer t.end()
	if err := c.raw.Read(t.step); err != nil {
		return 0, c.opError("read", errors.Unwrap(err))
	}
	if t.err != nil {
		return 0, c.opError("read", os.NewSyscallError("read", t.err))
	}
	if t.done == 0 {
		return 0, io.EOF
	}
	return t.done, nil
}

// Write implements net.Conn.
func (c Conn) Write(b []byte) (int, error) {
	if !c.isDirect(b) {
		return c.TCPConn.Write(b)
	}
	t := c.out
	t.begin(b)
	defer t.end()
	if err := c.raw.Write(t.step); err != nil {
		return t.done, c.opError("write", errors.Unwrap(err))
	}
	if t.err != nil {
		return t.done, c.opError("write", os.NewSyscallError("write", t.err))
	}
	return t.done, nil
}

// isDirect reports whether b is transferred with unannounced calls.
func (c Conn) isDirect(b []byte) bool { return c.raw != nil && len(b) > 0 && len(b) <= maxDirectBytes }

// opError wraps err as package net does.
func (c Conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// TryRead reads from a nonblocking socket. It returns syscall.EAGAIN if no data is available.
func TryRead(fd uintptr, b []byte) (int, error) {
	for {
		n, err := read(fd, b)
		if err != syscall.EINTR {
			return n, err
		}
	}
}

// transfer is the state of one direction of a connection.
type transfer struct {
	// step is the method read or write, bound once so that a call allocates nothing.
	step func(fd uintptr) bool

	mu   sync.Mutex // guards the rest; calls in one direction take turns, as in package net
	buf  []byte
	done int // bytes transferred
	err  error
}

// begin waits for the previous call to end, and starts the transfer of b.
func (t *transfer) begin(b []byte) {
	t.mu.Lock()
	t.buf = b
	t.done = 0
	t.err = nil
}

// end releases the caller's buffer and admits the next call.
func (t *transfer) end() {
	t.buf = nil
	t.mu.Unlock()
}

// read reads once. It returns false if it must wait for data.
func (t *transfer) read(fd uintptr) bool {
	t.done, t.err = TryRead(fd, t.buf)
	return t.err != syscall.EAGAIN
}

// write writes the rest of the buffer. It returns false if it must wait for space in the socket.
func (t *transfer) write(fd uintptr) bool {
	for t.done < len(t.buf) && t.err == nil {
		n, err := write(fd, t.buf[t.done:])
		switch {
		case err == syscall.EINTR:
			continue
		case err == syscall.EAGAIN:
			return false
		case err != nil:
			t.err = err
		case n == 0:
			t.err = io.ErrUnexpectedEOF
		default:
			t.done += n
		}
	}
	return true
}
