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
	// lookEvery is how often we look whether a client that waits for a reply is still there.
	lookEvery = time.Second
	// longestWait is how long clients wait for the reply to a message (RFC 5321, section
	// 4.5.3.2.6).
	longestWait = 10 * time.Minute
)

// ErrGone is the cause with which the context of Attend ends.
var ErrGone = errors.New("the client disconnected or stopped waiting")

// Attend returns a context that ends soon after the client has hung up while it waits for a
// reply, or after the time that clients wait. That lasts until stop is called; then the context
// has ended for that cause, or never does.
func (c *Conn) Attend(ctx context.Context) (attended context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var mu sync.Mutex // owns over
	over, until := false, time.Now().Add(longestWait)
	// Who has sent more already, as QUIT, may have closed its side, and reads our reply.
	look := c.in.socket != nil && len(c.in.buffered()) == 0
	_, secure := c.conn.(*tls.Conn)
	var timer *time.Timer
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(lookEvery, func() {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case over:
		case look && c.in.socket.ended(secure), time.Now().After(until):
			cancel(ErrGone)
		default:
			timer.Reset(lookEvery)
		}
	})
	return ctx, func() {
		timer.Stop()
		mu.Lock()
		defer mu.Unlock()
		over = true
	}
}

// ended reports whether the other side has closed the connection, without reading from it. In TLS
// it says so in an alert.
func (s *socket) ended(secure bool) bool {
	var head [6]byte
	n, err := 0, error(nil)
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
	const alert, data, sealedAlert = 21, 23, 19 // the last is the length of one in TLS 1.3
	return secure && n >= 5 && (head[0] == alert || head[0] == data && head[3] == 0 && head[4] == sealedAlert)
}
