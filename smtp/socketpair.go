package smtp

import (
	"errors"
	"net"
	"os"
	"syscall"
)

// socketpair returns a pair of connected Unix sockets.
func socketpair() (a, b *net.UnixConn, err error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	a, err = connFromFD(fds[0])
	b, secondErr := connFromFD(fds[1])
	err = errors.Join(err, secondErr)
	if err == nil {
		return a, b, nil
	}
	for _, c := range []*net.UnixConn{a, b} {
		if c != nil {
			_ = c.Close()
		}
	}
	return nil, nil, err
}

// connFromFD returns a connection for a Unix socket. It always closes fd.
func connFromFD(fd int) (*net.UnixConn, error) {
	file := os.NewFile(uintptr(fd), "socketpair")
	defer file.Close()
	conn, err := net.FileConn(file)
	if err != nil {
		return nil, err
	}
	return conn.(*net.UnixConn), nil
}
