package smtpc

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"quorumta/delivery/transport"
	"quorumta/mail"
)

// socket is a connection that can be asked what has come already.
type socket struct {
	net.Conn
	// raw is the system's; nil where there is none, as in memory.
	raw syscall.RawConn
	// looks: a read takes what is there and does not wait.
	looks bool
}

func newSocket(nc net.Conn) *socket {
	if s, ok := nc.(*socket); ok {
		return s
	}
	s := &socket{Conn: nc}
	if system, ok := nc.(syscall.Conn); ok {
		s.raw, _ = system.SyscallConn() // without it a look takes longer
	}
	return s
}

// Read implements io.Reader.
func (s *socket) Read(p []byte) (int, error) {
	if !s.looks {
		return s.Conn.Read(p)
	}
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
		return 0, os.ErrDeadlineExceeded // TLS can go on after that
	case err != nil:
		return 0, err
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

// hasUnread reports whether the server has said something that nobody has read, or
// has hung up. It does not wait, but for a moment where there is no system to ask.
func (c *Conn) hasUnread() bool {
	if c.r.Buffered() > 0 {
		return true
	}
	if c.socket.raw != nil {
		c.socket.looks = true
		defer func() { c.socket.looks = false }()
	} else {
		c.arm(time.Microsecond)
	}
	_, err := c.r.Peek(1)
	var ne net.Error
	return err == nil || !errors.As(err, &ne) || !ne.Timeout()
}

// unasked reads what the server has said before it was asked: that it goes away,
// or something that must not be taken for the answer to what comes next.
func (c *Conn) unasked() (mail.Reply, error) {
	reply, _, err := c.read(time.Second)
	if err == nil && reply.Code != 421 {
		err = fmt.Errorf("%w: it sent an unsolicited reply", transport.ErrProtocol)
	}
	return reply, err
}

// mostUnread is how many replies are read that nobody has asked for.
const mostUnread = 100

// inStep makes sure of the answer to the end of a message: nothing may be left
// over, or it would be taken for the answer to the next one. Where something is,
// the connection has ended, and QUIT brings out all that there is to be said. If
// that is of two minds the message is in doubt.
func (c *Conn) inStep(res *transport.Result) error {
	if c.closed || !c.hasUnread() {
		return nil
	}
	_, _ = c.w.WriteString("QUIT\r\n") // it may have hung up
	_ = c.w.Flush()
	for range mostUnread {
		reply, _, err := c.read(c.o.Timeouts.Quit)
		var ne net.Error
		switch {
		case err == nil && (reply.Code == 221 || reply.Code == 421),
			err != nil && !errors.Is(err, transport.ErrProtocol) && !(errors.As(err, &ne) && ne.Timeout()):
			c.Close()
			return nil
		case err != nil || !agrees(res, reply):
			res.Final = mail.Reply{}
			clear(res.Finals)
			return c.fail(transport.PhaseDot, mail.Reply{}, fmt.Errorf("%w: it sent several replies to one message", transport.ErrProtocol))
		}
	}
	return c.fail(transport.PhaseDot, mail.Reply{}, fmt.Errorf("%w: it sent too many replies", transport.ErrProtocol))
}

// agrees reports whether a reply says the same of a message as those before.
func agrees(res *transport.Result, r mail.Reply) bool {
	for _, final := range append([]mail.Reply{res.Final}, res.Finals...) {
		if final.Code != 0 && final.Code/100 != r.Code/100 {
			return false
		}
	}
	return true
}

// errInterrupted: the server speaks while content is on its way.
var errInterrupted = fmt.Errorf("%w: it replied before the end of the message", transport.ErrProtocol)

// interrupted is the end of a transaction in which the server speaks, or hangs up,
// while content is on its way. A refusal then is one of the message (RFC 5321,
// section 4.2.5), whatever becomes of the connection.
func (c *Conn) interrupted(res *transport.Result, err error) error {
	word := c.lastWord()
	if refusal(word) && (word.Code < 500 || word.Code > 504) { // these are about commands
		c.Close()
		res.Final = word
		return nil
	}
	return c.fail(transport.PhaseContent, word, err)
}

// refusal reports whether a reply says no to what was asked, and not that the
// session ends.
func refusal(r mail.Reply) bool { return r.Code >= 400 && r.Code != 421 }
