package smtpclient

import (
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"quorumta/delivery/uplink"
)

// A path that loses packets would occupy a connection until its SMTP timeout, which can be ten minutes. A session is
// therefore aborted once the kernel has retransmitted in vain for stallTimeout. TCP_USER_TIMEOUT would also abort
// sessions with a slow server that keeps its window closed, and those on a path that is merely full.
const stallTimeout = 30 * time.Second

// The kernel doubles the pause between retransmissions up to two minutes, so a connection that has had bad luck on a
// full path would stay silent long after the path has cleared. Since Linux 6.15, an option limits the pause.
const maxRetransmitPause = 15 * time.Second

// The kernel gives up after the time that 15 retransmissions would take, which is only seconds while a connection is
// probing. probeUserTimeout replaces that limit, and leaves the decision to the watch.
const probeUserTimeout = 10 * time.Minute

// errStalled is the timeout error of an aborted session.
var errStalled = fmt.Errorf("the host does not acknowledge our packets; check the firewall and the path MTU: %w", os.ErrDeadlineExceeded)

// WrapOnPath returns nc as one of the connections over a path, for use with Handshake or Greet. These treat any other
// connection as the only one of its node.
func WrapOnPath(nc net.Conn, path *uplink.Path) net.Conn {
	s := wrapSocket(nc)
	s.watch(path, stallTimeout)
	return s
}

// watch has the path sample a TCP socket until it is closed.
func (s *socket) watch(path *uplink.Path, timeout time.Duration) {
	if _, isTCP := s.Conn.(*net.TCPConn); !isTCP || s.raw == nil {
		return
	}
	s.setTCPOption(unix.TCP_RTO_MAX_MS, maxRetransmitPause.Milliseconds())
	remote, _ := s.RemoteAddr().(*net.TCPAddr)
	s.flow = path.Watch(s, remote.AddrPort().Addr(), timeout)
}

// Sample implements uplink.Socket.
func (s *socket) Sample() (uplink.Sample, bool) {
	var info *unix.TCPInfo
	var infoErr error
	err := s.raw.Control(func(fd uintptr) { info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if err != nil || infoErr != nil {
		return uplink.Sample{}, false
	}
	return uplink.Sample{
		AckedBytes:   info.Bytes_acked,
		Segments:     info.Data_segs_out,
		LostSegments: info.Total_retrans - info.Dsack_dups,
		Timeouts:     int(info.Retransmits),
		// A single segment may just be waiting for a delayed acknowledgment. With a closed window, none is on its way.
		Sending: info.Unacked > 1 || (info.Unacked == 1 && (info.Notsent_bytes > 0 || info.Retransmits > 0)),
		RTT:     time.Duration(info.Rtt) * time.Microsecond,
		MinRTT:  time.Duration(info.Min_rtt) * time.Microsecond,
	}, true
}

// Probe implements uplink.Socket. Before Linux 6.15, it only adds six early retransmissions of a command or of the
// last few segments of a message.
func (s *socket) Probe(interval time.Duration) {
	if interval == 0 {
		s.setTCPOption(unix.TCP_RTO_MAX_MS, maxRetransmitPause.Milliseconds())
		s.setTCPOption(unix.TCP_THIN_LINEAR_TIMEOUTS, 0)
		s.setTCPOption(unix.TCP_USER_TIMEOUT, 0)
		return
	}
	s.setTCPOption(unix.TCP_USER_TIMEOUT, probeUserTimeout.Milliseconds())
	s.setTCPOption(unix.TCP_THIN_LINEAR_TIMEOUTS, 1)
	s.setTCPOption(unix.TCP_RTO_MAX_MS, min(interval, maxRetransmitPause).Milliseconds())
}

// setTCPOption sets an option, unless the kernel lacks it or the socket is closed.
func (s *socket) setTCPOption(option int, value int64) {
	_ = s.raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, option, int(value)) })
}

// Abort implements uplink.Socket.
func (s *socket) Abort() {
	s.stalled.Store(true)
	_ = s.Conn.(*net.TCPConn).SetLinger(0) // the rest of the message must not arrive after its retry
	_ = s.Conn.Close()
}

// Close implements io.Closer.
func (s *socket) Close() error {
	if s.flow != nil {
		s.flow.Close()
	}
	return s.Conn.Close()
}

// abortIfRetransmitting reports whether the host has not acknowledged what was sent last, and if so makes sure that it is not
// sent again.
func (s *socket) abortIfRetransmitting() bool {
	if s.flow == nil || s.stalled.Load() {
		return s.stalled.Load()
	}
	if sample, ok := s.Sample(); !ok || sample.Timeouts == 0 {
		return false
	}
	s.Abort()
	return true
}
