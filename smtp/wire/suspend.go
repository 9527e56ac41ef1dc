package wire

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// closeWatcher is a connection that can tell whether its peer has closed it, even if input is still unread.
type closeWatcher interface {
	// PeerClosed reports whether the peer has closed or reset the connection. It does not block.
	PeerClosed() bool
	// AwaitPeerClose blocks until PeerClosed is true and returns nil, or fails at the read deadline.
	AwaitPeerClose() error
}

// Suspend prepares the connection for a long wait before the next reply: it sends the queued replies, stops the
// client's timeout, and closes gone if the client disconnects. transport is the connection below TLS and the PROXY
// protocol. The connection must not be used until resume has returned, which reports whether the client is still there.
func (c *Conn) Suspend(transport net.Conn) (gone <-chan struct{}, resume func() (connected bool)) {
	start := time.Now()
	closed := make(chan struct{})
	if c.out.flush() != nil {
		close(closed)
		return closed, func() bool { return false }
	}
	watcher := newCloseWatcher(transport)
	if watcher == nil {
		return nil, func() bool { return true }
	}
	_ = transport.SetReadDeadline(time.Time{}) // each read sets its own
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if watcher.AwaitPeerClose() == nil {
			close(closed)
		}
	}()
	return closed, func() bool {
		c.gate.mu.Lock() // Drain must not replace the deadline
		defer c.gate.mu.Unlock()
		_ = transport.SetReadDeadline(time.Unix(1, 0))
		<-ended
		c.wait.since = c.wait.since.Add(time.Since(start))
		return !watcher.PeerClosed()
	}
}

// newCloseWatcher returns the closeWatcher for conn, or nil if it cannot be watched.
func newCloseWatcher(conn net.Conn) closeWatcher {
	switch conn := conn.(type) {
	case closeWatcher:
		return conn
	case syscall.Conn:
		if raw, err := conn.SyscallConn(); err == nil {
			return socketWatcher{raw}
		}
	}
	return nil
}

// socketWatcher is the closeWatcher of a socket.
type socketWatcher struct{ raw syscall.RawConn }

// PeerClosed implements closeWatcher.
func (w socketWatcher) PeerClosed() (closed bool) {
	err := w.raw.Control(func(fd uintptr) { closed = hasHungUp(fd) })
	return closed || err != nil
}

// AwaitPeerClose implements closeWatcher. The runtime's poller is edge-triggered, so unread input does not wake it again.
func (w socketWatcher) AwaitPeerClose() error { return w.raw.Read(hasHungUp) }

// hasHungUp reports whether a socket has received a FIN or a reset.
func hasHungUp(fd uintptr) bool {
	events := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
	for {
		if _, err := unix.Poll(events, 0); err != unix.EINTR {
			return events[0].Revents != 0
		}
	}
}
