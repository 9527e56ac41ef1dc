package egress

import "net/netip"

// Family selects IPv4, IPv6 or both.
type Family string

// The address family settings. The default, "", is FamilyAny.
const (
	// FamilyAny tries both at nearly the same time, IPv6 first (RFC 8305).
	FamilyAny Family = "any"
	Family4   Family = "4"
	Family6   Family = "6"
	// FamilyPrefer4 and FamilyPrefer6 use the other family only after all of a host's preferred addresses have
	// failed.
	FamilyPrefer4 Family = "prefer4"
	FamilyPrefer6 Family = "prefer6"
)

// CanReach reports whether the address family and source address settings allow a connection to addr.
func (cfg *Config) CanReach(addr netip.Addr) bool {
	if cfg == nil {
		return true
	}
	is4 := addr.Unmap().Is4()
	if (cfg.Family == Family4 && !is4) || (cfg.Family == Family6 && is4) {
		return false
	}
	return (!cfg.Source4.IsValid() && !cfg.Source6.IsValid()) || cfg.source(addr).IsValid()
}

// CompareAddresses compares two addresses of a host by family preference. It returns a negative number if a is tried
// first, a positive number if b is, and 0 if they are tried together.
func (cfg *Config) CompareAddresses(a, b netip.Addr) int {
	if cfg == nil || (cfg.Family != FamilyPrefer4 && cfg.Family != FamilyPrefer6) {
		return 0
	}
	rank := func(addr netip.Addr) int {
		if addr.Unmap().Is4() == (cfg.Family == FamilyPrefer4) {
			return 0
		}
		return 1
	}
	return rank(a) - rank(b)
}
