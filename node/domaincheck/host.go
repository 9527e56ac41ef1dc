package domaincheck

import (
	"context"
	"crypto/x509"
	"net"
	"net/netip"
	"slices"

	"quorumta/config"
	"quorumta/dns"
)

// host is what a check needs from the machine.
type host struct {
	// addresses returns the addresses of its interfaces.
	addresses func() []netip.Addr
	// defaultSource returns the address from which it reaches the Internet, or the zero Addr if it has no route.
	defaultSource func(six bool) netip.Addr
	// roots are the CAs that other mail servers trust; nil means the system's.
	roots *x509.CertPool
	// dial connects to an MTA-STS policy host.
	dial func(r *dns.Resolver, ctx context.Context, network, address string) (net.Conn, error)
}

// localHost returns the real machine.
func localHost() host {
	return host{addresses: interfaceAddresses, defaultSource: routedSource, dial: (*dns.Resolver).DialContext}
}

// interfaceAddresses implements host.addresses.
func interfaceAddresses() (all []netip.Addr) {
	list, _ := net.InterfaceAddrs() // without them, the EHLO name of a pool address is reported as unknown
	for _, a := range list {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			all = append(all, p.Addr().Unmap())
		}
	}
	return all
}

// routedSource implements host.defaultSource. Connecting a UDP socket consults the routing table and sends nothing.
// Documentation addresses (RFC 5737, RFC 3849) stand for the Internet; there are several in case one is filtered.
func routedSource(ipv6 bool) netip.Addr {
	targets := []string{"203.0.113.254:9", "198.51.100.254:9", "192.0.2.254:9"}
	if ipv6 {
		targets = []string{"[2001:db8::fe]:9", "[3fff::fe]:9"}
	}
	for _, target := range targets {
		conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.MustParseAddrPort(target)))
		if err != nil {
			continue
		}
		addr := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		_ = conn.Close()
		if addr.IsGlobalUnicast() {
			return addr
		}
	}
	return netip.Addr{}
}

// translatedNetworks are used behind NAT although they are not private: shared address space (RFC 6598) and the
// range for 464XLAT (RFC 7335).
var translatedNetworks = []netip.Prefix{netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("192.0.0.0/29")}

// isPrivate reports whether addr belongs to a network that the Internet cannot reach.
func isPrivate(addr netip.Addr) bool {
	translated := slices.ContainsFunc(translatedNetworks, func(p netip.Prefix) bool { return p.Contains(addr) })
	return translated || addr.IsPrivate() || addr.IsLinkLocalUnicast()
}

// publicAddress returns the address under which other servers see a local one, or false if NAT hides it. The most
// specific entry of domain_check.nat applies.
func publicAddress(f *config.File, addr netip.Addr) (netip.Addr, bool) {
	outside := addr
	longest := -1
	for local, public := range f.DomainCheck.NAT {
		if parseAddr(local) == addr {
			return parseAddr(public), true
		}
		if network, err := netip.ParsePrefix(local); err == nil && network.Contains(addr) && network.Bits() > longest {
			outside = parseAddr(public)
			longest = network.Bits()
		}
	}
	return outside, longest >= 0 || !isPrivate(addr)
}

// parseAddr returns the address in text in the form that DNS has, or the zero Addr.
func parseAddr(text string) netip.Addr {
	addr, _ := netip.ParseAddr(text)
	return addr.Unmap().WithZone("")
}
