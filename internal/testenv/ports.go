package testenv

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

// firstPort is the first port above Linux's ephemeral range.
const firstPort = 61000

// FreeAddress reserves a loopback address whose TCP and UDP ports are unused. No other caller gets it, in any
// process, while this process lives. A port chosen by the kernel would not do, because it can be reassigned as
// soon as it is closed.
func FreeAddress() (netip.AddrPort, error) {
	// The reservation is an abstract Unix socket, which stays open until the process exits.
	claim, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("claim a port: %w", err)
	}
	for range 1000 {
		at := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(firstPort+rand.IntN(1<<16-firstPort)))
		if isUnused(at) && unix.Bind(claim, &unix.SockaddrUnix{Name: "@quorumta-port-" + at.String()}) == nil {
			return at, nil
		}
	}
	return netip.AddrPort{}, errors.Join(fmt.Errorf("no port from %d on is free on 127.0.0.1", firstPort), unix.Close(claim))
}

// isUnused reports whether the TCP and UDP ports can be bound. It does not listen, because a process forked
// meanwhile briefly holds a copy of the socket, which must not block the caller's own listener.
func isUnused(address netip.AddrPort) bool {
	for _, kind := range []int{unix.SOCK_STREAM, unix.SOCK_DGRAM} {
		s, err := unix.Socket(unix.AF_INET, kind|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return false
		}
		err = errors.Join(unix.SetsockoptInt(s, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
			unix.Bind(s, &unix.SockaddrInet4{Addr: address.Addr().As4(), Port: int(address.Port())}), unix.Close(s))
		if err != nil {
			return false
		}
	}
	return true
}

// ReserveAddress is like FreeAddress, but fails the test on error.
func ReserveAddress(t testing.TB) netip.AddrPort {
	t.Helper()
	at, err := FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return at
}

// ReservePort reserves a free loopback port, as ReserveAddress does.
func ReservePort(t testing.TB) int {
	t.Helper()
	return int(ReserveAddress(t).Port())
}

// ListenUDPAndTCP listens on the same port for UDP and TCP, as a DNS server does. If the TCP side of a kernel-chosen
// port is taken, it tries another.
func ListenUDPAndTCP(address string) (packets net.PacketConn, listener net.Listener, err error) {
	for range 100 {
		packets, err = net.ListenPacket("udp", address)
		if err != nil {
			return nil, nil, err
		}
		listener, err = net.Listen("tcp", packets.LocalAddr().String())
		if err == nil {
			return packets, listener, nil
		}
		_ = packets.Close()
	}
	return nil, nil, err
}
