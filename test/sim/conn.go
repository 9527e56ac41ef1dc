package sim

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// pipeLimit is the buffer size in bytes for one direction of a connection, similar to a kernel's. Cut or slow
// links and paused hosts buffer without limit: a blocked writer may hold a mutex (net/http does), and virtual
// time cannot advance while another goroutine waits for that mutex.
const pipeLimit = 256 << 10

// openingLimit is the number of bytes kept from a connection's first write.
const openingLimit = 256

// pipe is one direction of a connection. The network's mutex guards its fields.
type pipe struct {
	net          *Network
	from, to     string
	forward      *pipe      // the pipe from the dialer to the listener
	opening      []byte     // start of the first write; set only on forth
	changed      *sync.Cond // signals any state change; uses the network's mutex
	data         []byte
	inTransit    []segment // segments that will follow data
	closed       bool      // the writer has closed, so the reader gets io.EOF after data
	readerClosed bool      // the reader has closed, so writes fail
}

// segment is data in transit.
type segment struct {
	data      []byte
	arrivesAt time.Time
}

// sendLocked delivers data at once, or schedules it if the link has a delay.
func (p *pipe) sendLocked(data []byte) {
	delay := p.delayLocked(data)
	if delay <= 0 && len(p.inTransit) == 0 {
		p.data = append(p.data, data...)
		p.changed.Broadcast()
		return
	}
	arrives := p.arrivalLocked(delay)
	p.inTransit = append(p.inTransit, segment{bytes.Clone(data), arrives})
	p.wakeAt(arrives)
}

// arrivalLocked returns when data sent now with the delay late arrives. It never overtakes earlier data.
func (p *pipe) arrivalLocked(delay time.Duration) time.Time {
	arrives := time.Now().Add(delay)
	if n := len(p.inTransit); n > 0 && p.inTransit[n-1].arrivesAt.After(arrives) {
		arrives = p.inTransit[n-1].arrivesAt
	}
	return arrives
}

// wakeAt wakes the pipe's waiters at the given time.
func (p *pipe) wakeAt(at time.Time) {
	time.AfterFunc(time.Until(at), func() {
		p.changed.L.Lock()
		defer p.changed.L.Unlock()
		p.changed.Broadcast()
	})
}

// delayLocked returns the transit time for data, and records the connection's opening bytes.
func (p *pipe) delayLocked(data []byte) time.Duration {
	if p == p.forward && p.opening == nil {
		p.opening = bytes.Clone(data[:min(len(data), openingLimit)])
	}
	transit := p.net.latencyLocked(p.from, p.to)
	delay := p.net.delays[p.to]
	if delay == nil {
		return transit
	}
	return transit + delay(Sent{From: p.from, To: p.to, Opening: p.forward.opening, Data: data, FromListener: p != p.forward})
}

// receiveArrivedLocked moves the segments that have arrived into the read buffer.
func (p *pipe) receiveArrivedLocked() {
	for now := time.Now(); len(p.inTransit) > 0 && !p.inTransit[0].arrivesAt.After(now); p.inTransit = p.inTransit[1:] {
		p.data = append(p.data, p.inTransit[0].data...)
	}
}

// conn is one end of a connection. The network's mutex guards its fields.
type conn struct {
	net           *Network
	in, out       *pipe
	local, remote net.Addr
	closed        bool
	resetAt       time.Time // when this end sees the connection reset; zero if it has not been
	readDeadline  deadline
	writeDeadline deadline
}

// resetLocked makes this end fail with ECONNRESET from the given time.
func (c *conn) resetLocked(at time.Time) {
	c.resetAt = at
	c.in.changed.Broadcast()
	c.out.changed.Broadcast()
	if at.After(time.Now()) {
		c.in.wakeAt(at)
		c.out.wakeAt(at)
	}
}

// brokenLocked reports whether the reset has reached this end.
func (c *conn) brokenLocked() bool { return !c.resetAt.IsZero() && !time.Now().Before(c.resetAt) }

// deadline is a point in time after which reads or writes fail.
type deadline struct {
	at    time.Time
	timer *time.Timer
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

// setLocked sets the deadline and arranges to wake the pipe's waiters when it passes.
func (d *deadline) setLocked(p *pipe, at time.Time) {
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
	d.at = at
	if !at.IsZero() {
		d.timer = time.AfterFunc(time.Until(at), func() {
			p.changed.L.Lock()
			defer p.changed.L.Unlock()
			p.changed.Broadcast()
		})
	}
	p.changed.Broadcast()
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	n := c.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		in := c.in
		in.receiveArrivedLocked()
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case c.brokenLocked() && (len(in.data) == 0 || n.stoppedLocked(in)):
			return 0, syscall.ECONNRESET
		case c.readDeadline.passed():
			return 0, os.ErrDeadlineExceeded
		case n.stoppedLocked(in): // wait until traffic resumes
		case len(in.data) > 0:
			k := copy(p, in.data)
			in.data = in.data[k:]
			in.changed.Broadcast()
			return k, nil
		case in.closed && len(in.inTransit) == 0:
			return 0, io.EOF
		}
		in.changed.Wait()
	}
}

// PeerClosed reports whether this end knows that the other has closed or reset the connection, like POLLRDHUP.
func (c *conn) PeerClosed() bool {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	return c.peerClosedLocked()
}

// AwaitPeerClose blocks until PeerClosed is true, or fails at the read deadline.
func (c *conn) AwaitPeerClose() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for !c.peerClosedLocked() {
		if c.closed {
			return net.ErrClosed
		}
		if c.readDeadline.passed() {
			return os.ErrDeadlineExceeded
		}
		c.in.changed.Wait()
	}
	return nil
}

func (c *conn) peerClosedLocked() bool {
	c.in.receiveArrivedLocked()
	return c.brokenLocked() || (c.in.closed && len(c.in.inTransit) == 0 && !c.net.stoppedLocked(c.in))
}

// Write implements net.Conn. It blocks while the pipe's buffer is full, unless the data is held in transit by a
// stopped or delayed link.
func (c *conn) Write(p []byte) (int, error) {
	n := c.net
	n.mu.Lock()
	defer n.mu.Unlock()
	written := 0
	for {
		out := c.out
		switch {
		case c.closed:
			return written, net.ErrClosed
		case c.brokenLocked():
			return written, syscall.ECONNRESET
		case out.readerClosed:
			return written, io.ErrClosedPipe
		case written == len(p):
			return written, nil
		case c.writeDeadline.passed():
			return written, os.ErrDeadlineExceeded
		}
		capacity := pipeLimit - len(out.data)
		if n.stoppedLocked(out) || n.delays[out.to] != nil || n.latency != nil || len(out.inTransit) > 0 {
			capacity = len(p) - written
		}
		if capacity > 0 {
			k := min(capacity, len(p)-written)
			out.sendLocked(p[written : written+k])
			written += k
			continue
		}
		out.changed.Wait()
	}
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.closeLocked()
	return nil
}

// closeLocked closes this end and wakes its readers and writers.
func (c *conn) closeLocked() {
	if c.closed {
		return
	}
	c.closed = true
	c.out.closed = true
	c.in.readerClosed = true
	c.readDeadline.setLocked(c.in, time.Time{})
	c.writeDeadline.setLocked(c.out, time.Time{})
	delete(c.net.conns, c)
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.readDeadline.setLocked(c.in, t)
	c.writeDeadline.setLocked(c.out, t)
	return nil
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.readDeadline.setLocked(c.in, t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.writeDeadline.setLocked(c.out, t)
	return nil
}
