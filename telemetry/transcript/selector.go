package transcript

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"quorumta/internal/netutil"
	"quorumta/internal/textutil"
)

// Selector chooses the sessions of a capture. Exactly one field is set.
type Selector struct {
	// Client is an IP address or a network.
	Client string `json:"client,omitempty"`
	// Login is a user name. Without a domain, it also selects that name in every domain.
	Login string `json:"login,omitempty"`
	// NextHop is a host name, "*.domain" or an IP address, with an optional port.
	NextHop string `json:"next_hop,omitempty"`
}

// maxSelectorBytes is the length of the longest mail address.
const maxSelectorBytes = 320

// Validate returns an error if the selector is ambiguous or cannot match any session.
func (s Selector) Validate() error {
	// The concatenation equals one of the fields only if the others are empty.
	value := s.Client + s.Login + s.NextHop
	switch {
	case value == "", value != s.Client && value != s.Login && value != s.NextHop:
		return errors.New("choose exactly one client, login or next hop")
	case len(value) > maxSelectorBytes:
		return fmt.Errorf("the name is longer than %d bytes", maxSelectorBytes)
	case s.Client != "" && !s.network().IsValid():
		return fmt.Errorf("%q is not an IP address or network; write it like 10.0.0.7 or 10.0.0.0/24", s.Client)
	case textutil.CheckLiteralLogin(s.Login) != nil:
		return fmt.Errorf("%q is a pattern or list; give one whole user name, or capture the client's network", s.Login)
	case s.NextHop != "" && !isHostPattern(s.NextHop):
		return fmt.Errorf("%q is not a next hop; write it like smtp.isp.example, *.isp.example or 192.0.2.1:587", s.NextHop)
	}
	return nil
}

// Describe returns the selector in words, such as "client 10.0.0.7".
func (s Selector) Describe() string {
	switch {
	case s.Client != "":
		return "client " + s.Client
	case s.Login != "":
		return "login " + s.Login
	}
	return "next hop " + s.NextHop
}

// network returns Client as a prefix, which is invalid if it cannot be parsed.
func (s Selector) network() netip.Prefix {
	if addr, err := netip.ParseAddr(s.Client); err == nil {
		return netip.PrefixFrom(addr.Unmap(), addr.Unmap().BitLen())
	}
	prefix, _ := netip.ParsePrefix(s.Client)
	return prefix
}

// isHostPattern reports whether text is valid as Selector.NextHop.
func isHostPattern(text string) bool {
	if _, port, err := net.SplitHostPort(strings.TrimSuffix(text, "/mx")); err == nil {
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return false
		}
	}
	name := strings.TrimSuffix(netutil.ParseHost(text).Name, "/mx")
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	name = strings.TrimPrefix(name, "*.")
	return name != "" && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789.-_") == ""
}

// matches reports whether the selector chooses a session with the given peer and user name.
func (s Selector) matches(p *Peer, login string) bool {
	addr := p.Addr.Addr().Unmap()
	switch {
	case p.isNextHop():
		patterns := []string{s.NextHop}
		return netutil.MatchHost(patterns, netutil.Host{Name: p.Host, Alias: p.Alias, Port: p.Addr.Port()}) ||
			netutil.MatchHost(patterns, netutil.Host{Name: addr.String(), Port: p.Addr.Port()})
	case s.Login != "":
		user, _, _ := strings.Cut(login, "@")
		return s.Login == login || s.Login == user
	}
	return s.network().Contains(addr)
}
