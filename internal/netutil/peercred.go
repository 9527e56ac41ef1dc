package netutil

import (
	"net"
	"syscall"
)

// PeerUID returns the user ID of the process that opened conn. ok is false if conn is not a Unix socket, or if the
// kernel does not report it.
func PeerUID(conn net.Conn) (uid uint32, ok bool) {
	socket, ok := conn.(syscall.Conn)
	if _, unix := conn.LocalAddr().(*net.UnixAddr); !ok || !unix {
		return 0, false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, false
	}
	var peer *syscall.Ucred
	failed := raw.Control(func(fd uintptr) {
		peer, err = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	})
	if failed != nil || err != nil {
		return 0, false
	}
	return peer.Uid, true
}
