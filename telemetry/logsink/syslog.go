package logsink

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// dialTimeout limits connecting, and sendTimeout the sending of one line.
	dialTimeout = 5 * time.Second
	sendTimeout = 10 * time.Second
	// retryTimeout is how long a write is retried while the destination is down, and retryInterval is the wait
	// between attempts.
	retryTimeout  = 30 * time.Second
	retryInterval = 250 * time.Millisecond
	// minConnLifetime is how long a TCP connection is kept at least, unless the server resets it.
	minConnLifetime = time.Second
	// maxLineLength is the line length in bytes that still fits in a datagram.
	maxLineLength = 60_000
)

// syslogSink writes to a syslog server. It uses the syslog(3) format on local sockets and RFC 5424 over the
// network, with octet counting on TCP (RFC 6587, section 3.4.1).
type syslogSink struct {
	Options
	// network is unix, udp or tcp.
	network, address string
	conn             net.Conn
	// stream is true for a Unix stream socket, on which lines need a terminator.
	stream bool
	// dialedAt is when conn was opened. halfClosed is set if the server has closed its side, but goes on reading.
	dialedAt   time.Time
	halfClosed bool
	buf        []byte

	lookup  lookupFunc
	connect func(network, address string, timeout time.Duration) (net.Conn, error)
	// reopened asks Follow for a lookup, and answer passes its result to the writer.
	reopened chan struct{}
	answer   atomic.Pointer[dnsAnswer]
}

var _ Follower = (*syslogSink)(nil)

// newSyslogSink returns a sink that connects at its first write.
func newSyslogSink(o Options, network, address string) *syslogSink {
	return &syslogSink{
		Options: o, network: network, address: address,
		lookup: net.DefaultResolver.LookupNetIP, connect: net.DialTimeout, reopened: make(chan struct{}, 1),
	}
}

// Write implements io.Writer.
func (s *syslogSink) Write(p []byte) (int, error) {
	deadline := time.Now().Add(retryTimeout)
	return s.forEachLine(p, func(l line) error {
		s.formatLine(l, time.Now())
		for {
			err := s.send()
			if err == nil {
				return nil
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("cannot send to syslog at %s: %w", s.address, err)
			}
			time.Sleep(retryInterval)
		}
	})
}

// formatLine formats a line as a syslog message in s.buf: in the traditional format for a Unix socket, and otherwise in
// that of RFC 5424.
func (s *syslogSink) formatLine(l line, now time.Time) {
	if len(l.text) > maxLineLength {
		l.text = l.text[:maxLineLength]
	}
	b := append(s.buf[:0], '<')
	b = strconv.AppendInt(b, int64(mailFacility<<3|l.severity), 10)
	b = append(b, '>')
	if s.network == "unix" {
		b = now.AppendFormat(b, time.Stamp)
		b = fmt.Appendf(b, " %s[%s]: ", l.program, l.pid)
	} else {
		b = append(b, "1 "...)
		b = now.AppendFormat(b, "2006-01-02T15:04:05.000000Z07:00")
		b = fmt.Appendf(b, " %s %s %s - - ", s.Host, l.program, l.pid)
	}
	b = append(b, l.text...)
	s.buf = b
}

// send writes s.buf, connecting first if necessary. After an error the next call reconnects.
func (s *syslogSink) send() error {
	s.reconnectIfMoved()
	if s.conn == nil {
		if err := s.dial(); err != nil {
			return err
		}
	}
	var err error
	switch {
	case s.network == "tcp":
		err = s.writeTCP(fmt.Appendf(nil, "%d %s", len(s.buf), s.buf))
	case s.stream:
		err = s.write(append(s.buf, '\n'))
	default:
		err = s.write(s.buf)
	}
	if err != nil {
		_ = s.conn.Close()
		s.conn = nil
	}
	return err
}

// write writes b to the connection.
func (s *syslogSink) write(b []byte) error {
	_ = s.conn.SetWriteDeadline(time.Now().Add(sendTimeout))
	_, err := s.conn.Write(b)
	return err
}

// errClosed means that a line must be sent again, on a new connection.
var errClosed = errors.New("the server has closed the connection")

// writeTCP is like write, but fails if the server has closed the connection, where the first write would still succeed.
func (s *syslogSink) writeTCP(b []byte) error {
	if s.halfClosed || !hasEvent(s.conn, unix.POLLRDHUP) {
		return s.write(b)
	}
	if time.Since(s.dialedAt) > minConnLifetime {
		return errClosed
	}
	// Some servers close their side at once because they have nothing to send. Unlike one that has stopped, they do
	// not answer a line with a reset.
	if err := s.write(b); err != nil {
		return err
	}
	time.Sleep(retryInterval)
	if hasEvent(s.conn, unix.POLLHUP) {
		return errClosed
	}
	s.halfClosed = true
	return nil
}

// hasEvent reports, without waiting, whether a TCP connection has the poll(2) event or has failed.
func hasEvent(conn net.Conn, event int16) bool {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return true
	}
	ready := 0
	err = raw.Control(func(fd uintptr) {
		ready, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: event}}, 0) // a signal interrupts it only if there is no event
	})
	return err != nil || ready > 0
}

// dial connects to the syslog server.
func (s *syslogSink) dial() error {
	if s.network != "unix" {
		return s.dialNetwork()
	}
	s.stream = false
	conn, err := s.connect("unixgram", s.address, dialTimeout)
	if err != nil { // some servers accept only stream sockets
		conn, err = s.connect("unix", s.address, dialTimeout)
		s.stream = err == nil
	}
	s.conn = conn
	return err
}

// dialNetwork connects over UDP or TCP. If that fails, it leaves s.conn as it is.
func (s *syslogSink) dialNetwork() error {
	conn, err := s.connect(s.network, s.address, dialTimeout)
	if err != nil {
		return err
	}
	s.conn = conn
	s.dialedAt = time.Now()
	s.halfClosed = false
	return nil
}
