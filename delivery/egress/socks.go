package egress

import (
	"cmp"
	"errors"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/proxy"
)

// Socks is a SOCKS5 proxy (RFC 1928) for outbound connections.
type Socks struct {
	Server netip.AddrPort
	// Weight is the server's relative share of connections; 0 means 1. If it is down or cannot reach a host,
	// the other servers are tried.
	Weight int
	// User enables password authentication (RFC 1929) unless it is empty.
	User string
	// PasswordFile is read for every connection, unless Password is set.
	Password, PasswordFile string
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

// openConn is a proxy.Dialer that returns a connection which is already open.
type openConn struct{ conn net.Conn }

// Dial implements proxy.Dialer.
func (c openConn) Dial(_, _ string) (net.Conn, error) { return c.conn, nil }

// connect performs the SOCKS5 handshake on nc and requests a connection to the given address. After it, the next byte
// on nc comes from the remote host.
func (s *Socks) connect(nc net.Conn, to netip.AddrPort) error {
	auth, err := s.credentials()
	if err != nil {
		return err
	}
	dialer, err := proxy.SOCKS5("tcp", s.Server.String(), auth, openConn{nc})
	if err != nil {
		return err
	}
	target := netip.AddrPortFrom(to.Addr().WithZone(""), to.Port()) // with a zone, it would be sent as a name
	if _, err := dialer.Dial("tcp", target.String()); err != nil {
		return explainSocksError(err)
	}
	return nil
}

// credentials returns the user name and password, or nil if the server needs none.
func (s *Socks) credentials() (*proxy.Auth, error) {
	if s.User == "" {
		return nil, nil
	}
	if s.Password != "" {
		return &proxy.Auth{User: s.User, Password: s.Password}, nil
	}
	password, err := ReadSecret(s.PasswordFile)
	if err != nil {
		return nil, err
	}
	return &proxy.Auth{User: s.User, Password: password}, nil
}

// socksMessages rewords the errors of package proxy, which have no types.
var socksMessages = map[string]string{
	"no acceptable authentication methods":            "the proxy did not accept the authentication method; check whether it needs a user name and password",
	"username/password authentication failed":         "the proxy rejected the credentials",
	"invalid username/password":                       "the user name or password is longer than 255 bytes",
	"unknown error general SOCKS server failure":      "general failure",
	"unknown error connection not allowed by ruleset": "not allowed by the proxy's rules",
}

// explainSocksError returns the cause of a failed handshake, without the addresses that package proxy adds.
func explainSocksError(err error) error {
	cause := cmp.Or(errors.Unwrap(err), err)
	if message, ok := socksMessages[cause.Error()]; ok {
		return errors.New(message)
	}
	if reply, ok := strings.CutPrefix(cause.Error(), "unknown error "); ok {
		return errors.New(reply)
	}
	if strings.HasPrefix(cause.Error(), "unexpected protocol version") {
		return errors.New("the server is not a SOCKS5 proxy")
	}
	return cause
}
