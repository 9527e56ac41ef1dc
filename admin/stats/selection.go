package stats

import (
	"fmt"
	"net/netip"
	"slices"

	"quorumta/queue/event"
)

// ClientSelection selects clients by listener and network. An empty list selects all.
type ClientSelection struct {
	Listeners []string
	Networks  []netip.Prefix
}

// NewClientSelection returns the selection of the named listeners and of networks, which are prefixes or addresses.
func NewClientSelection(listeners, networks []string) (ClientSelection, error) {
	s := ClientSelection{Listeners: listeners}
	for _, text := range networks {
		network, err := netip.ParsePrefix(text)
		if addr, addrErr := netip.ParseAddr(text); addrErr == nil {
			network = netip.PrefixFrom(addr, addr.BitLen())
			err = nil
		}
		switch {
		case err != nil, network.Addr().Is4In6():
			return s, fmt.Errorf("%.80q is not a network; write it like 10.0.0.0/8 or 2001:db8::/32", text)
		case network != network.Masked():
			return s, fmt.Errorf("%s has host bits set; write %s for the network or %s for the host", text, network.Masked(), network.Addr())
		}
		s.Networks = append(s.Networks, network)
	}
	return s, nil
}

// Has reports whether the selection includes the client.
func (s *ClientSelection) Has(c *event.Client) bool {
	if len(s.Listeners) > 0 && !slices.Contains(s.Listeners, c.Listener) {
		return false
	}
	if len(s.Networks) == 0 {
		return true
	}
	addr, _ := netip.ParseAddr(c.IP) // a local program has no address, and is in no network
	return slices.ContainsFunc(s.Networks, func(n netip.Prefix) bool { return n.Contains(addr.Unmap()) })
}
