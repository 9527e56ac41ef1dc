package egress

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
)

// Socks is a SOCKS5 proxy (RFC 1928) for outbound connections.
type Socks struct {
	Server netip.AddrPort
	// Weight is the server's relative share of connections; 0 means 1. If it is down or cannot reach a host,
	// the other servers are tried.
	Weight int
	// User enables password authentication (RFC 1929) unless it is empty.
	User string
	// PasswordFile is read for every connection.
	PasswordFile string
}

// weightedShuffle returns the indexes of servers in random order. A server comes first with probability
// proportional to its weight.
func weightedShuffle(servers []Socks) []int {
	score := make([]float64, len(servers))
	list := make([]int, len(servers))
	for i := range servers {
		score[i] = -float64(max(1, servers[i].Weight)) / math.Log(1-rand.Float64())
		list[i] = i
	}
	slices.SortFunc(list, func(a, b int) int {
		if score[a] > score[b] {
			return -1
		}
		return 1
	})
	return list
}

// Constants of the SOCKS5 protocol.
const (
	socksVersion  = 5
	socksConnect  = 1
	socksIPv4     = 1
	socksName     = 3
	socksIPv6     = 4
	socksNoAuth   = 0
	socksPassword = 2
)

// connect performs the SOCKS5 handshake on nc and requests a connection to the given address.
func (s *Socks) connect(nc net.Conn, to netip.AddrPort) error {
	method := byte(socksNoAuth)
	if s.User != "" {
		method = socksPassword
	}
	if _, err := nc.Write([]byte{socksVersion, 1, method}); err != nil {
		return err
	}
	var chosen [2]byte
	if _, err := io.ReadFull(nc, chosen[:]); err != nil {
		return err
	}
	if chosen[0] != socksVersion || chosen[1] != method {
		return errors.New("the proxy did not accept the authentication method; check whether it needs a user name and password")
	}
	if method == socksPassword {
		if err := s.login(nc); err != nil {
			return err
		}
	}
	request := []byte{socksVersion, socksConnect, 0}
	if addr := to.Addr().Unmap(); addr.Is4() {
		request = append(append(request, socksIPv4), addr.AsSlice()...)
	} else {
		request = append(append(request, socksIPv6), addr.AsSlice()...)
	}
	if _, err := nc.Write(binary.BigEndian.AppendUint16(request, to.Port())); err != nil {
		return err
	}
	return readSocksReply(nc)
}

// login authenticates to the SOCKS server with user name and password (RFC 1929, section 2).
func (s *Socks) login(nc net.Conn) error {
	password, err := ReadSecret(s.PasswordFile)
	if err != nil {
		return err
	}
	if len(s.User) > math.MaxUint8 || len(password) > math.MaxUint8 {
		return errors.New("the user name or password is longer than 255 bytes")
	}
	request := append([]byte{1, byte(len(s.User))}, s.User...)
	request = append(append(request, byte(len(password))), password...)
	if _, err := nc.Write(request); err != nil {
		return err
	}
	var response [2]byte
	if _, err := io.ReadFull(nc, response[:]); err != nil {
		return err
	}
	if response[1] != 0 {
		return errors.New("the proxy rejected the credentials")
	}
	return nil
}

// readSocksReply reads the reply to a SOCKS request (RFC 1928, section 6) and returns an error if it reports
// failure. It consumes the bound address too, so the next byte on nc comes from the remote host.
func readSocksReply(nc net.Conn) error {
	var head [4]byte
	if _, err := io.ReadFull(nc, head[:]); err != nil {
		return err
	}
	reasons := [...]string{
		"", "general failure", "not allowed by the proxy's rules", "network unreachable", "host unreachable", "connection refused",
		"TTL expired", "command not supported", "address type not supported",
	}
	switch code := int(head[1]); {
	case head[0] != socksVersion:
		return errors.New("the server is not a SOCKS5 proxy")
	case code >= len(reasons):
		return fmt.Errorf("the SOCKS proxy returned error code %d", code)
	case code != 0:
		return errors.New(reasons[code])
	}
	size := 0
	switch head[3] {
	case socksIPv4:
		size = net.IPv4len
	case socksIPv6:
		size = net.IPv6len
	case socksName:
		var n [1]byte
		if _, err := io.ReadFull(nc, n[:]); err != nil {
			return err
		}
		size = int(n[0])
	}
	_, err := io.CopyN(io.Discard, nc, int64(size+2))
	return err
}
