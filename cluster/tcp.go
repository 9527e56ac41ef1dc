package cluster

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// tcpNetwork is the real network. Connections use CUBIC congestion control (RFC 9438) if the system allows it. BBR,
// the default on some machines, paces with a timer whose delay exceeds the latency to the next rack.
//
// CUBIC treats every lost packet as congestion, and on links with constant loss it reaches only a quarter of
// 10 Mbit/s. A connection that detects such loss therefore switches to BBR.
type tcpNetwork struct{}

const (
	defaultCongestion = "cubic"
	lossyCongestion   = "bbr"

	// lossCheckBytes is how many bytes a connection sends between two checks for packet loss.
	lossCheckBytes = 256 << 10
	// A connection is lossy if it has retransmitted at least one in lossRatio segments, and at least
	// minRetransmits in total.
	lossRatio      = 200
	minRetransmits = 4
	// minLossyRTT is the round-trip time below which a connection never switches to BBR.
	minLossyRTT = 2 * time.Millisecond
)

// Listen implements Network.
func (tcpNetwork) Listen(address string) (net.Listener, error) {
	c := net.ListenConfig{Control: useCubic}
	l, err := c.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, err
	}
	return lossAwareListener{l}, nil
}

// Dial implements Network.
func (tcpNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	d := net.Dialer{Control: useCubic}
	return monitorLoss(d.DialContext(ctx, "tcp", address))
}

// useCubic selects CUBIC congestion control for a socket.
func useCubic(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		// If CUBIC is not allowed, the system's default is good enough.
		_ = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, defaultCongestion)
	})
}

// lossAwareListener monitors its accepted connections for packet loss.
type lossAwareListener struct{ net.Listener }

// Accept implements net.Listener.
func (l lossAwareListener) Accept() (net.Conn, error) { return monitorLoss(l.Listener.Accept()) }

// lossAwareConn is a TCP connection that switches to BBR when it detects packet loss.
type lossAwareConn struct {
	*net.TCPConn
	uncheckedBytes atomic.Int64 // bytes written since the last check
	switched       atomic.Bool  // BBR has been requested, though the system may lack it
}

// monitorLoss wraps a successfully established TCP connection in a lossAwareConn.
func monitorLoss(c net.Conn, err error) (net.Conn, error) {
	if t, ok := c.(*net.TCPConn); ok && err == nil {
		return &lossAwareConn{TCPConn: t}, nil
	}
	return c, err
}

// Write implements net.Conn.
func (l *lossAwareConn) Write(b []byte) (int, error) {
	n, err := l.TCPConn.Write(b)
	if l.uncheckedBytes.Add(int64(n)) >= lossCheckBytes && !l.switched.Load() {
		l.uncheckedBytes.Store(0)
		l.switchIfLossy()
	}
	return n, err
}

// switchIfLossy switches to BBR if the connection loses too many packets for CUBIC. BBR is requested only
// once, because for root, Linux tries to load a module on every request.
func (l *lossAwareConn) switchIfLossy() {
	raw, err := l.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		i, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil && isLossy(i) {
			_ = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, lossyCongestion)
			l.switched.Store(true)
		}
	})
}

// isLossy reports whether a connection's statistics show constant packet loss.
func isLossy(i *unix.TCPInfo) bool {
	return time.Duration(i.Min_rtt)*time.Microsecond >= minLossyRTT &&
		i.Total_retrans >= minRetransmits && uint64(i.Total_retrans)*lossRatio >= uint64(i.Data_segs_out)
}
