package route

import (
	"slices"
	"strings"
)

// verifiesNamedKey extends the key of a target that verifies only some of its hosts.
const verifiesNamedKey = " verify-named"

// setTLSAndKey derives an unset TLS mode and the destination key from the router's hosts. A transport's CA is meant for
// the hosts that the operator has named, whereas MX hosts belong to others.
func (r *router) setTLSAndKey() {
	if r.tlsUnset {
		endpoints := slices.Concat(slices.Concat(r.groups, r.fallback)...)
		hasMX := r.MX || slices.ContainsFunc(endpoints, func(e endpoint) bool { return e.mx })
		verifies := r.transportInfo().HasCA && slices.ContainsFunc(endpoints, func(e endpoint) bool { return !e.mx })
		r.verifiesNamed = verifies && hasMX
		r.TLS = TLSTry
		if verifies && !hasMX {
			r.TLS = TLSVerify
		}
	}
	r.key = siteKey(&r.Router, r.groups)
	if r.verifiesNamed {
		r.key += verifiesNamedKey
	}
}

// markVerified sets Host.Verify in hosts that come from the router's list of hosts or of fallback hosts.
func (r *router) markVerified(hosts []Host) {
	for i := range hosts {
		hosts[i].Verify = r.verifiesNamed && !strings.HasSuffix(hosts[i].Alias, "/mx")
	}
}
