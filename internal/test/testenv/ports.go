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

// firstPort is the first one behind those that Linux gives to clients, and to who listens at port 0.
const firstPort = 61000

// FreeAddress is an address of loopback at which nobody listens, by TCP or UDP, until the caller
// does. No other process of this project gets it as long as this one lives. A port that the system
// has chosen would not do: it is given to the next who asks as soon as it is closed.
func FreeAddress() (netip.AddrPort, error) {
	// The claim is a name without a file. The socket stays open, so that it ends with the process.
	claim, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("claim a port: %w", err)
	}
	for range 1000 {
		at := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(firstPort+rand.IntN(1<<16-firstPort)))
		if unused(at) && unix.Bind(claim, &unix.SockaddrUnix{Name: "@quorumta-port-" + at.String()}) == nil {
			return at, nil
		}
	}
	return netip.AddrPort{}, errors.Join(fmt.Errorf("no port from %d on is free on 127.0.0.1", firstPort), unix.Close(claim))
}

// unused binds the port and does not listen: a process that is started meanwhile has a copy of each
// socket for a moment, which must not keep the caller from listening.
func unused(at netip.AddrPort) bool {
	for _, kind := range []int{unix.SOCK_STREAM, unix.SOCK_DGRAM} {
		s, err := unix.Socket(unix.AF_INET, kind|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return false
		}
		err = errors.Join(unix.SetsockoptInt(s, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
			unix.Bind(s, &unix.SockaddrInet4{Addr: at.Addr().As4(), Port: int(at.Port())}), unix.Close(s))
		if err != nil {
			return false
		}
	}
	return true
}

// Address is FreeAddress for a test.
func Address(t testing.TB) netip.AddrPort {
	t.Helper()
	at, err := FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return at
}

// Port is the port of an Address.
func Port(t testing.TB) int {
	t.Helper()
	return int(Address(t).Port())
}

// BothPorts opens an address for UDP and TCP, as a server of DNS has it. Of a port that the system
// chooses somebody may have one half already: then it takes another.
func BothPorts(address string) (packets net.PacketConn, listener net.Listener, err error) {
	for range 100 {
		if packets, err = net.ListenPacket("udp", address); err != nil {
			return nil, nil, err
		}
		if listener, err = net.Listen("tcp", packets.LocalAddr().String()); err == nil {
			return packets, listener, nil
		}
		_ = packets.Close()
	}
	return nil, nil, err
}
