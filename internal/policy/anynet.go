package policy

import "net/netip"

// InAnyNet reports whether ip is an address in one of the named networks.
func (e *Env) InAnyNet(ip string) bool {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return false
	}
	for name := range e.nets {
		if e.In(addr, name) {
			return true
		}
	}
	return false
}
