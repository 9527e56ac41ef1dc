package floatingcmd

import (
	"context"
	"encoding/binary"
	"net"
	"os"
	"slices"
	"syscall"
	"time"
)

const (
	// arpProbes allows for lost packets, and arpWait is the time for a reply to each.
	arpProbes = 3
	arpWait   = 300 * time.Millisecond

	// The size of an ARP packet for IPv4 over Ethernet, and the offset of its sender's IP address (RFC 826).
	arpSize           = 28
	arpSenderIPOffset = 14
)

// answersARP reports whether a host of the subnet is known to claim the address (RFC 5227, section 2.1.1). Unlike the
// neighbor table, a probe forgets a host as soon as it has released the address.
func (s *Setup) answersARP(ctx context.Context) bool {
	device, err := net.InterfaceByName(s.Interface)
	if err != nil || len(device.HardwareAddr) != 6 {
		return false // only Ethernet is supported
	}
	// The socket address needs the protocol in network byte order.
	protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, syscall.ETH_P_ARP))
	fd, err := syscall.Socket(syscall.AF_PACKET, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		return false // keepalived needs the same privilege, and reports its lack
	}
	socket := os.NewFile(uintptr(fd), "ARP socket")
	defer func() { _ = socket.Close() }()
	broadcast := &syscall.SockaddrLinklayer{Protocol: protocol, Ifindex: device.Index, Halen: 6, Addr: [8]byte{255, 255, 255, 255, 255, 255}}
	if err := syscall.Bind(fd, broadcast); err != nil {
		return false
	}
	header := []byte{0, 1, 8, 0, 6, 4, 0, 1} // Ethernet, IPv4, their address lengths, request
	unset := make([]byte, 4+6)               // the sender's IP address and the target's hardware address
	request := slices.Concat(header, device.HardwareAddr, unset, s.Address.AsSlice())
	for range arpProbes {
		if ctx.Err() != nil || syscall.Sendto(fd, request, 0, broadcast) != nil {
			return false
		}
		if s.awaitARPClaim(socket) {
			return true
		}
	}
	return false
}

// awaitARPClaim reports whether a packet from the address arrives within arpWait.
func (s *Setup) awaitARPClaim(socket *os.File) bool {
	if err := socket.SetReadDeadline(time.Now().Add(arpWait)); err != nil {
		return false
	}
	packet := make([]byte, arpSize)
	for {
		n, err := socket.Read(packet)
		if err != nil {
			return false
		}
		if n == arpSize && slices.Equal(packet[arpSenderIPOffset:arpSenderIPOffset+4], s.Address.AsSlice()) {
			return true
		}
	}
}
