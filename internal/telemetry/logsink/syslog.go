package logsink

import (
	"fmt"
	"net"
	"strconv"
	"time"
)

const (
	// dialTimeout limits connecting, and sendTimeout the sending of one line.
	dialTimeout = 5 * time.Second
	sendTimeout = 10 * time.Second
	// retryTimeout is how long a write is retried while the destination is down, and retryInterval is the wait
	// between attempts.
	retryTimeout  = 30 * time.Second
	retryInterval = 250 * time.Millisecond
	// maxLineLength is the line length in bytes that still fits in a datagram.
	maxLineLength = 60_000
)

// syslog writes to a syslog server. It uses the syslog(3) format on local sockets and RFC 5424 over the
// network, with octet counting on TCP (RFC 6587, section 3.4.1).
type syslog struct {
	Options
	// network is unix, udp or tcp.
	network, address string
	conn             net.Conn
	// stream is true for a Unix stream socket, on which lines need a terminator.
	stream bool
	buf    []byte
}

// Reopen implements Sink.
func (*syslog) Reopen() {}

// Write implements io.Writer.
func (s *syslog) Write(p []byte) (int, error) {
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

// formatLine formats a line as a syslog message in s.buf.
func (s *syslog) formatLine(l line, now time.Time) {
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
func (s *syslog) send() error {
	if s.conn == nil {
		if err := s.dial(); err != nil {
			return err
		}
	}
	b := s.buf
	switch {
	case s.network == "tcp":
		b = append(strconv.AppendInt(nil, int64(len(b)), 10), ' ')
		b = append(b, s.buf...)
	case s.stream:
		b = append(b, '\n')
	}
	_ = s.conn.SetWriteDeadline(time.Now().Add(sendTimeout))
	if _, err := s.conn.Write(b); err != nil {
		_ = s.conn.Close()
		s.conn = nil
		return err
	}
	return nil
}

// dial connects to the syslog server.
func (s *syslog) dial() error {
	s.stream = false
	if s.network != "unix" {
		conn, err := net.DialTimeout(s.network, s.address, dialTimeout)
		s.conn = conn
		return err
	}
	conn, err := net.DialTimeout("unixgram", s.address, dialTimeout)
	if err != nil { // some servers accept only stream sockets
		conn, err = net.DialTimeout("unix", s.address, dialTimeout)
		s.stream = err == nil
	}
	s.conn = conn
	return err
}
