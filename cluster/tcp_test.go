package cluster

import (
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Both ends of a connection between nodes use CUBIC if it is allowed, whatever the system's default is.
func TestNodesUseCUBIC(t *testing.T) {
	l, err := tcpNetwork{}.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	dialed, err := tcpNetwork{}.Dial(t.Context(), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = dialed.Close() }()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = accepted.Close() }()
	for _, c := range []net.Conn{dialed, accepted} {
		raw, err := c.(*lossAwareConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		var has string
		var refused error
		err = raw.Control(func(fd uintptr) {
			has, _ = unix.GetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION)
			refused = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "cubic")
		})
		if err != nil {
			t.Fatal(err)
		}
		if refused != nil {
			t.Skipf("CUBIC may not be chosen here: %v", refused)
		}
		if has = strings.TrimRight(has, "\x00"); has != "cubic" {
			t.Errorf("congestion control of %s = %s, want cubic", c.LocalAddr(), has)
		}
	}
}

// A connection counts as lossy if it retransmits constantly, but not after a few losses or on a local network.
func TestOnlyConstantLossCountsAsLossy(t *testing.T) {
	for _, c := range []struct {
		name        string
		sent, again uint32
		delay       time.Duration
		lossy       bool
	}{
		{name: "one of a hundred", sent: 1000, again: 10, delay: 50 * time.Millisecond, lossy: true},
		{name: "a few at first", sent: 50, again: 3, delay: 50 * time.Millisecond},
		{name: "one of a thousand", sent: 100_000, again: 100, delay: 50 * time.Millisecond},
		{name: "nearby", sent: 1000, again: 10, delay: 100 * time.Microsecond},
	} {
		i := &unix.TCPInfo{Data_segs_out: c.sent, Total_retrans: c.again, Min_rtt: uint32(c.delay.Microseconds())}
		if got := isLossy(i); got != c.lossy {
			t.Errorf("%s: isLossy() = %v, want %v", c.name, got, c.lossy)
		}
	}
}
