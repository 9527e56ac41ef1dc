package smtpclient

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"quorumta/delivery/transport"
	"quorumta/delivery/uplink"
	"quorumta/mail"
)

// socket is a connection that supports non-blocking reads.
type socket struct {
	net.Conn
	// raw is nil if there is no file descriptor, as for in-memory connections.
	raw syscall.RawConn
	// nonblocking makes Read return immediately if no data is available.
	nonblocking bool
	// received is set when a blocking Read returns data.
	received bool
	// stalled is set if the connection has been aborted because of a stall.
	stalled atomic.Bool
	// flow is set for a TCP connection.
	flow *uplink.Flow
}

// newSocket wraps nc, unless it is already a socket.
func newSocket(nc net.Conn) *socket {
	if s, ok := nc.(*socket); ok {
		return s
	}
	s := wrapSocket(nc)
	s.watch(new(uplink.Link).NewPath(), stallTimeout)
	return s
}

// wrapSocket returns a socket that is not watched yet.
func wrapSocket(nc net.Conn) *socket {
	s := &socket{Conn: nc}
	if system, ok := nc.(syscall.Conn); ok {
		s.raw, _ = system.SyscallConn() // without it, polling uses a short deadline
	}
	return s
}

// Read implements io.Reader.
func (s *socket) Read(p []byte) (int, error) {
	if s.nonblocking {
		return s.readAvailable(p)
	}
	n, err := s.Conn.Read(p)
	s.received = s.received || n > 0
	return n, err
}

// readAvailable reads without waiting, and reports a timeout if there is no data.
func (s *socket) readAvailable(p []byte) (int, error) {
	var n int
	var err error
	if e := s.raw.Read(func(fd uintptr) bool {
		n, err = syscall.Read(int(fd), p)
		return true
	}); e != nil {
		return 0, e
	}
	switch {
	case errors.Is(err, syscall.EAGAIN), errors.Is(err, syscall.EINTR):
		return 0, os.ErrDeadlineExceeded // TLS treats a timeout as recoverable
	case err != nil:
		return 0, err
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

// hasUnread reports whether the server has sent unread data or closed the connection. It does not block,
// except for a microsecond if there is no file descriptor.
func (c *Conn) hasUnread() bool {
	if c.r.Buffered() > 0 {
		return true
	}
	if c.socket.raw != nil {
		c.socket.nonblocking = true
		defer func() { c.socket.nonblocking = false }()
	} else {
		c.setTimeout(time.Microsecond)
	}
	_, err := c.r.Peek(1)
	ne, ok := errors.AsType[net.Error](err)
	return !ok || !ne.Timeout()
}

// readUnsolicited reads a reply that arrived before the next command. Anything but 421 is a protocol error, so
// that it cannot be taken for that command's reply.
func (c *Conn) readUnsolicited() (mail.Reply, error) {
	reply, _, err := c.readReplyWithin(time.Second)
	if err == nil && reply.Code != 421 {
		err = fmt.Errorf("%w: it sent an unsolicited reply", transport.ErrProtocol)
	}
	return reply, err
}

// maxUnsolicited limits the extra replies read after a message.
const maxUnsolicited = 100

// checkNoExtraReplies verifies that nothing follows the final reply, since it would be taken for the reply to
// the next message. If something does, it sends QUIT, reads all remaining replies and closes the connection.
// If they contradict the final reply, the message is in doubt.
func (c *Conn) checkNoExtraReplies(res *transport.Result) error {
	if c.closed || !c.hasUnread() {
		return nil
	}
	c.writeCommand("QUIT")
	_ = c.w.Flush() // the server may have closed the connection
	for range maxUnsolicited {
		reply, _, err := c.readReplyWithin(c.o.Timeouts.Quit)
		var ne net.Error
		switch {
		// The session has ended normally, with a closing reply or a closed connection.
		case err == nil && (reply.Code == 221 || reply.Code == 421),
			err != nil && !errors.Is(err, transport.ErrProtocol) && !(errors.As(err, &ne) && ne.Timeout()):
			c.Close()
			return nil
		case err != nil || !matchesFinalClass(res, reply):
			res.Final = mail.Reply{}
			clear(res.Finals)
			return c.fail(transport.PhaseDot, mail.Reply{}, fmt.Errorf("%w: it sent several replies to one message", transport.ErrProtocol))
		}
	}
	return c.fail(transport.PhaseDot, mail.Reply{}, fmt.Errorf("%w: it sent too many replies", transport.ErrProtocol))
}

// matchesFinalClass reports whether r has the same class as all final replies in res.
func matchesFinalClass(res *transport.Result, r mail.Reply) bool {
	for _, final := range append([]mail.Reply{res.Final}, res.Finals...) {
		if final.Code != 0 && final.Code/100 != r.Code/100 {
			return false
		}
	}
	return true
}

// errInterrupted means that the server replied while content was being sent.
var errInterrupted = fmt.Errorf("%w: it replied before the end of the message", transport.ErrProtocol)

// handleInterruption ends a transaction in which the server replied or disconnected during the content. A
// rejection at that point applies to the message (RFC 5321, section 4.2.5), whatever happens to the
// connection.
func (c *Conn) handleInterruption(res *transport.Result, err error) error {
	earlyReply := c.readReplyAfterWriteError()
	if isRejection(earlyReply) && (earlyReply.Code < 500 || earlyReply.Code > 504) { // 500 to 504 are about commands
		c.Close()
		res.Final = earlyReply
		return nil
	}
	return c.fail(transport.PhaseContent, earlyReply, err)
}

// isRejection reports whether r is a 4xx or 5xx reply other than 421, which closes the session.
func isRejection(r mail.Reply) bool { return r.Code >= 400 && r.Code != 421 }
