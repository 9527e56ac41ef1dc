package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"sync"
	"syscall"
	"time"
)

const (
	// disconnectPollInterval is how often WatchDisconnect checks whether the client is still connected.
	disconnectPollInterval = time.Second
	// clientTimeout is how long clients wait for the reply to a message (RFC 5321, section 4.5.3.2.6).
	clientTimeout = 10 * time.Minute
)

// ErrClientGone is the cancellation cause of the context that WatchDisconnect returns.
var ErrClientGone = errors.New("the client disconnected or stopped waiting")

// WatchDisconnect returns a context that is canceled with ErrClientGone soon after the waiting client disconnects, or after
// clientTimeout. Once stop has returned, WatchDisconnect does not cancel it. ctx retains it, so the caller must
// cancel ctx when the message is finished.
func (c *Conn) WatchDisconnect(ctx context.Context) (watchCtx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var mu sync.Mutex // guards done
	done := false
	until := time.Now().Add(clientTimeout)
	// A client that has pipelined more input, such as QUIT, may have half-closed and still read our reply.
	pollSocket := c.in.socket != nil && len(c.in.buffered()) == 0 && c.peer != peerHalfClosed
	_, secure := c.conn.(*tls.Conn)
	var timer *time.Timer
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(disconnectPollInterval, func() {
		mu.Lock()
		defer mu.Unlock()
		if done {
			return
		}
		if (pollSocket && c.in.socket.peerClosed(secure)) || time.Now().After(until) {
			cancel(ErrClientGone)
			return
		}
		timer.Reset(disconnectPollInterval)
	})
	return ctx, func() {
		timer.Stop()
		mu.Lock()
		defer mu.Unlock()
		done = true
	}
}

// peerClosed reports whether the peer has closed the connection, without consuming input. With TLS, a pending
// alert counts as closing.
func (s *socket) peerClosed(secure bool) bool {
	var head [6]byte
	n := 0
	err := error(nil)
	if s.raw.Control(func(fd uintptr) {
		n, _, err = syscall.Recvfrom(int(fd), head[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	}) != nil {
		return true
	}
	switch {
	case errors.Is(err, syscall.EAGAIN), errors.Is(err, syscall.EINTR):
		return false
	case err != nil || n == 0:
		return true
	}
	const alert, data, sealedAlert = 21, 23, 19 // record types, and the length of a TLS 1.3 alert
	return secure && n >= 5 && (head[0] == alert || (head[0] == data && head[3] == 0 && head[4] == sealedAlert))
}
