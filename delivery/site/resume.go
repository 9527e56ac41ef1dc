package site

import (
	"crypto/tls"

	"quorumta/delivery/internal/failover"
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
func (r sessionCache) Get(host string) (*tls.ClientSessionState, bool) {
	return r.all.Get(r.site + "\x00" + host)
}

// Put implements tls.ClientSessionCache.
func (r sessionCache) Put(host string, s *tls.ClientSessionState) { r.all.Put(r.site+"\x00"+host, s) }

// clientTLSConfig returns the TLS configuration for the host. Resumption is disabled if the transport has its
// own certificate or roots, because those are reloaded for every session.
func (t *negotiation) clientTLSConfig() *tls.Config {
	cfg := t.rule.Config(t.baseTLS)
	way := t.target.Way
	switch {
	case t.rule.Authentic():
		rejectNegativeSerials(cfg)
	case t.level == failover.Legacy:
		t.allowLegacyTLS(cfg)
	}
	if own := way != nil && (way.TLS.Cert != "" || way.TLS.CA != ""); !own && t.rule.AllowsResumption() {
		cfg.ClientSessionCache = sessionCache{t.set.sessions, t.key}
	}
	return cfg
}
