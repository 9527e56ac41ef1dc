package logsink

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestSyslogLosesNoLineWhenTheServerCloses(t *testing.T) {
	for name, c := range map[string]struct {
		age        time.Duration
		close      func(*net.TCPConn) error
		reconnects bool
	}{
		"a restart":                        {time.Hour, (*net.TCPConn).Close, true},
		"a restart right after connecting": {-time.Hour, (*net.TCPConn).Close, true},
		"a restart behind a proxy":         {time.Hour, (*net.TCPConn).CloseWrite, true},
		"a server that only reads":         {-time.Hour, (*net.TCPConn).CloseWrite, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			_ = l.SetDeadline(time.Now().Add(time.Minute))
			accept := func() *net.TCPConn {
				conn, err := l.AcceptTCP()
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = conn.Close() })
				return conn
			}
			s := newSyslogSink(Options{}, "tcp", l.Addr().String())
			if err := s.dial(); err != nil {
				t.Fatal(err)
			}
			s.dialedAt = s.dialedAt.Add(-c.age)
			server := accept()
			if err := c.close(server); err != nil {
				t.Fatal(err)
			}
			for !hasEvent(s.conn, unix.POLLRDHUP) {
				time.Sleep(time.Millisecond)
			}
			write(t, s, "<6>first\n<6>second\n")
			_ = s.conn.Close()
			if c.reconnects {
				server = accept()
			}
			text, err := io.ReadAll(server)
			if err != nil || strings.Count(string(text), "first") != 1 || !strings.HasSuffix(string(text), "second") {
				t.Errorf("the server received %q, %v; want both lines", text, err)
			}
		})
	}
}
