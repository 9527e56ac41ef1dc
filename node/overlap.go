package node

import (
	"context"
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// listenOverlapping opens a TCP address whose port is occupied by some of this process's own sockets, as when
// 127.0.0.1:25 is replaced by :25. Those keep working until the caller closes them, so the port is never
// closed. It fails if any other socket has the address.
func listenOverlapping(address string, ownListeners []net.Listener) (net.Listener, error) {
	for _, l := range ownListeners {
		if tcp, ok := l.(*net.TCPListener); ok {
			if err := sharePort(tcp, 1); err != nil {
				return nil, err
			}
			defer func() { _ = sharePort(tcp, 0) }() // the same call has just succeeded
		}
	}
	shared := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error { return setReusePort(raw, 1) }}
	l, err := shared.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, err
	}
	if err := sharePort(l.(*net.TCPListener), 0); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// sharePort sets SO_REUSEPORT on l to value.
func sharePort(l *net.TCPListener, value int) error {
	raw, err := l.SyscallConn()
	if err != nil {
		return err
	}
	return setReusePort(raw, value)
}

// setReusePort sets SO_REUSEPORT, which lets sockets of one user bind overlapping addresses (socket(7)).
func setReusePort(raw syscall.RawConn, value int) error {
	var sockoptErr error
	err := raw.Control(func(fd uintptr) { sockoptErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, value) })
	return errors.Join(err, sockoptErr)
}
