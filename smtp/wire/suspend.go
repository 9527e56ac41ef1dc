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
// client's timeout, and closes gone if the client may have disconnected. transport is the connection below TLS and the
// PROXY protocol. The connection must not be used until resume has returned, which reports whether the client is still
// there. A script that has only closed its sending side is, and does not close gone again.
func (c *Conn) Suspend(transport net.Conn) (gone <-chan struct{}, resume func() (connected bool)) {
	start := time.Now()
	closed := make(chan struct{})
	if c.out.flush() != nil || c.peer == peerGone {
		close(closed)
		return closed, func() bool { return false }
	}
	watcher := newCloseWatcher(transport)
	if watcher == nil {
		return nil, func() bool { return true }
	}
	if socket, ok := watcher.(socketWatcher); ok && c.peer == peerHalfClosed {
		watcher = socket.onlyResets()
	}
	wasOpen := !watcher.PeerClosed()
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
		c.wait.startedAt = c.wait.startedAt.Add(time.Since(start))
		if watcher.PeerClosed() {
			c.peer = c.classifyClose(watcher, wasOpen)
		}
		return c.peer != peerGone
	}
}

// newCloseWatcher returns the closeWatcher for conn, or nil if it cannot be watched.
func newCloseWatcher(conn net.Conn) closeWatcher {
	switch conn := conn.(type) {
	case closeWatcher:
		return conn
	case syscall.Conn:
		if raw, err := conn.SyscallConn(); err == nil {
			return socketWatcher{raw, unix.POLLRDHUP}
		}
	}
	return nil
}

// socketWatcher is the closeWatcher of a socket.
type socketWatcher struct {
	raw syscall.RawConn
	// events holds the poll(2) events that count as closing. A reset always does.
	events int16
}

var _ closeWatcher = (*socketWatcher)(nil)

// onlyResets returns a watcher that ignores a FIN.
func (w socketWatcher) onlyResets() socketWatcher { return socketWatcher{raw: w.raw} }

// PeerClosed implements closeWatcher.
func (w socketWatcher) PeerClosed() (closed bool) {
	err := w.raw.Control(func(fd uintptr) { closed = w.hasHungUp(fd) })
	return closed || err != nil
}

// AwaitPeerClose implements closeWatcher. The runtime's poller is edge-triggered, so unread input does not wake it again.
func (w socketWatcher) AwaitPeerClose() error { return w.raw.Read(w.hasHungUp) }

// hasHungUp reports whether the socket has one of the events, or has been reset.
func (w socketWatcher) hasHungUp(fd uintptr) bool {
	events := []unix.PollFd{{Fd: int32(fd), Events: w.events}}
	for {
		if _, err := unix.Poll(events, 0); err != unix.EINTR {
			return events[0].Revents != 0
		}
	}
}
