package loopguard

import "net/netip"

// Here is the former name of LocalAddresses.
//
// Deprecated: Use [Guard.LocalAddresses].
func (g *Guard) Here() ([]netip.AddrPort, error) { return g.LocalAddresses() }

// Whose is the former name of MemberAt.
//
// Deprecated: Use [Guard.MemberAt].
func (g *Guard) Whose(a netip.AddrPort) (member string, ok bool) { return g.MemberAt(a) }
