package smtpc

import (
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// A path that loses packets would occupy a connection until its SMTP timeout, which can be ten minutes. A session is
// therefore aborted once the kernel has retransmitted in vain for stallTimeout. TCP_USER_TIMEOUT would also abort
// sessions with a slow server that keeps its window closed.
const (
	stallTimeout = 30 * time.Second
	// stallChecks is the number of checks per timeout.
	stallChecks = 10
)

// errStalled is the timeout error of an aborted session.
var errStalled = fmt.Errorf("the host does not acknowledge our packets; check the firewall and the path MTU: %w", os.ErrDeadlineExceeded)

// stallWatch is the state of a socket's checks, of which one runs at a time.
type stallWatch struct {
	*socket
	interval time.Duration
	// stalledChecks counts the consecutive checks that saw retransmissions and the same ackedBytes.
	stalledChecks int
	ackedBytes    uint64
}

// watchStalls checks a TCP socket for stalls until it is closed.
func (s *socket) watchStalls(timeout time.Duration) {
	if _, isTCP := s.Conn.(*net.TCPConn); isTCP && s.raw != nil {
		w := &stallWatch{socket: s, interval: timeout / stallChecks}
		time.AfterFunc(w.interval, w.check)
	}
}

// check aborts a stalled connection, or schedules the next check.
func (w *stallWatch) check() {
	var info *unix.TCPInfo
	var infoErr error
	err := w.raw.Control(func(fd uintptr) { info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if err != nil || infoErr != nil {
		return
	}
	w.stalledChecks++
	if info.Retransmits == 0 || info.Bytes_acked != w.ackedBytes {
		w.stalledChecks = 0
	}
	w.ackedBytes = info.Bytes_acked
	if w.stalledChecks < stallChecks {
		time.AfterFunc(w.interval, w.check)
		return
	}
	w.stalled.Store(true)
	_ = w.Conn.(*net.TCPConn).SetLinger(0) // the rest of the message must not arrive after its retry
	_ = w.Close()
}
