package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"quorumta/admin"
	"quorumta/config"
	"quorumta/toolchain/inbound"
)

// newSocketOpener returns a function that opens a listener address, with the socket modes configured in f.
func newSocketOpener(f *config.File) func(address string) (net.Listener, error) {
	modes := map[string]fs.FileMode{}
	for _, l := range f.Listeners {
		modes[l.Address] = l.SocketMode()
	}
	return func(address string) (net.Listener, error) {
		if name, ok := strings.CutPrefix(address, config.SystemdPrefix); ok {
			return systemdListener(name)
		}
		if address == inbound.InProcessAddress {
			ctx, close := context.WithCancel(context.Background())
			return inProcessListener{ctx, close}, nil
		}
		if strings.HasPrefix(address, "/") {
			return listenUnix(address, modes[address])
		}
		return net.Listen("tcp", address)
	}
}

// inProcessListener is a placeholder listener whose Accept blocks until it is closed.
type inProcessListener struct {
	ctx   context.Context
	close func()
}

// Accept implements net.Listener.
func (l inProcessListener) Accept() (net.Conn, error) {
	<-l.ctx.Done()
	return nil, net.ErrClosed
}

// Close implements net.Listener.
func (l inProcessListener) Close() error {
	l.close()
	return nil
}

// Addr implements net.Listener.
func (inProcessListener) Addr() net.Addr {
	return &net.UnixAddr{Name: inbound.InProcessAddress, Net: "unix"}
}

// listenUnix creates a Unix socket, replacing a stale one.
func listenUnix(path string, mode fs.FileMode) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("cannot create socket directory: %w", err)
	}
	if err := admin.ClearSocket(path, "socket"); err != nil {
		return nil, err
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, mode); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot set socket permissions: %w", err), l.Close())
	}
	return l, nil
}

// firstSystemdFD is the first file descriptor that systemd passes (sd_listen_fds(3)).
const firstSystemdFD = 3

// systemdListener returns the socket that systemd passed with FileDescriptorName=name.
func systemdListener(name string) (net.Listener, error) {
	count, err := strconv.Atoi(os.Getenv("LISTEN_FDS"))
	if err != nil || os.Getenv("LISTEN_PID") != strconv.Itoa(os.Getpid()) {
		return nil, fmt.Errorf("systemd passed no sockets to this process; start a socket unit with FileDescriptorName=%s before the service", name)
	}
	names := strings.Split(os.Getenv("LISTEN_FDNAMES"), ":")
	found := 0
	for i := range min(count, len(names)) {
		syscall.CloseOnExec(firstSystemdFD + i) // do not leak it to transport commands
		if names[i] != name {
			continue
		}
		if found != 0 {
			return nil, fmt.Errorf("systemd passed several sockets named %s; give each its own socket unit with a unique FileDescriptorName=", name)
		}
		found = firstSystemdFD + i
	}
	if found == 0 {
		return nil, fmt.Errorf("systemd passed no socket named %s (found: %s); check FileDescriptorName= in the socket unit", name, strings.Join(names, ", "))
	}
	// The inherited descriptor stays open, so that a reload can remove the listener and add it again.
	own, err := unix.FcntlInt(uintptr(found), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("cannot listen on systemd socket %s: %w", name, err)
	}
	file := os.NewFile(uintptr(own), name)
	defer func() { _ = file.Close() }() // the listener has its own descriptor
	l, err := net.FileListener(file)
	if err != nil {
		return nil, fmt.Errorf("cannot listen on systemd socket %s: %w", name, err)
	}
	return l, nil
}
