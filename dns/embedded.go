package dns

import (
	"net/netip"
	"slices"
)

// translationPrefixes lists the IPv6 prefixes that embed an IPv4 address, with the offset of that address. A gateway on
// the path connects to the embedded address.
var translationPrefixes = []struct {
	prefix netip.Prefix
	at     int
}{
	{netip.MustParsePrefix("64:ff9b::/96"), 12},    // NAT64, RFC 6052
	{netip.MustParsePrefix("64:ff9b:1::/48"), 12},  // local-use NAT64, RFC 8215, as /96
	{netip.MustParsePrefix("::ffff:0:0:0/96"), 12}, // SIIT, RFC 2765
	{netip.MustParsePrefix("::/96"), 12},           // IPv4-compatible, RFC 4291, section 2.5.5.1
	{netip.MustParsePrefix("2002::/16"), 2},        // 6to4, RFC 3056
}

// EffectiveAddrs returns the addresses that a connection to addr may reach: addr itself, unmapped and without
// a zone, and the IPv4 address embedded in it, if any. Address rules must be applied to each of them.
func EffectiveAddrs(addr netip.Addr) []netip.Addr {
	addr = addr.Unmap().WithZone("")
	all := []netip.Addr{addr}
	if !addr.Is6() || addr.IsUnspecified() || addr.IsLoopback() {
		return all
	}
	octets := addr.As16()
	for _, t := range translationPrefixes {
		if t.prefix.Contains(addr) {
			inner, _ := netip.AddrFromSlice(octets[t.at : t.at+4])
			return append(all, inner)
		}
	}
	return all
}

// IsNonHostAddr reports whether addr cannot belong to a host because it is, or translates to, the unspecified
// address (which connects to the local machine), a multicast address or the broadcast address.
func IsNonHostAddr(addr netip.Addr) bool {
	return slices.ContainsFunc(EffectiveAddrs(addr), func(a netip.Addr) bool {
		return a.IsUnspecified() || a.IsMulticast() || a == netip.AddrFrom4([4]byte{255, 255, 255, 255})
	})
}
