package site

import (
	"crypto/tls"

	"quorumta/delivery/failover"
)

// maxTLSSessions is the size of the TLS session cache shared by all destinations.
const maxTLSSessions = 1000

// sessionCache is one destination's view of the TLS session cache (RFC 8446, section 2.2). A session
// established under one destination's TLS policy is never resumed for another.
type sessionCache struct {
	all  tls.ClientSessionCache
	site string
}

// Get implements tls.ClientSessionCache.
func (c sessionCache) Get(host string) (*tls.ClientSessionState, bool) {
	return c.all.Get(c.site + "\x00" + host)
}

// Put implements tls.ClientSessionCache.
func (c sessionCache) Put(host string, s *tls.ClientSessionState) { c.all.Put(c.site+"\x00"+host, s) }

// clientTLSConfig returns the TLS configuration for the host. Resumption is disabled if the transport has its
// own certificate or roots, because those are reloaded for every session.
func (n *negotiation) clientTLSConfig() *tls.Config {
	if n.baseTLS.RootCAs == nil { // loaded only now, since many sessions need none
		n.baseTLS.RootCAs = n.set.systemRoots.Pool()
	}
	cfg := n.rule.Config(n.baseTLS)
	egressSettings := n.target.Egress
	switch {
	case n.rule.RequiresAuth():
		rejectNegativeSerials(cfg)
	case n.level == failover.Legacy:
		n.allowLegacyTLS(cfg)
	}
	if n.smallHello {
		cfg.CurvePreferences = classicalCurves()
		return cfg // a session ticket can be as large as the key share
	}
	if hasOwnCertificates := egressSettings != nil &&
		(egressSettings.TLS.Cert != "" || egressSettings.TLS.Managed != nil || egressSettings.TLS.CA != ""); !hasOwnCertificates && n.rule.AllowsResumption() {
		cfg.ClientSessionCache = sessionCache{n.set.sessions, n.key}
	}
	return cfg
}
