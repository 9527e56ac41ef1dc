package site

import "crypto/tls"

// maxTLSSessions is the size of the TLS session cache shared by all destinations.
const mostResumable = 1000

// sessionCache is one destination's view of the TLS session cache (RFC 8446, section 2.2). A session
// established under one destination's TLS policy is never resumed for another.
type resumable struct {
	all  tls.ClientSessionCache
	site string
}

// Get implements tls.ClientSessionCache.
func (r resumable) Get(host string) (*tls.ClientSessionState, bool) {
	return r.all.Get(r.site + "\x00" + host)
}

// Put implements tls.ClientSessionCache.
func (r resumable) Put(host string, s *tls.ClientSessionState) { r.all.Put(r.site+"\x00"+host, s) }

// clientTLSConfig returns the TLS configuration for the host. Resumption is disabled if the transport has its
// own certificate or roots, because those are reloaded for every session.
func (t *talk) config() *tls.Config {
	cfg := t.rule.Config(t.secret)
	way := t.target.Way
	switch {
	case t.rule.Authentic():
		strict(cfg)
	case t.secrecy == outdated:
		t.loosen(cfg)
	}
	if own := way != nil && (way.TLS.Cert != "" || way.TLS.CA != ""); !own && t.rule.Resumes() {
		cfg.ClientSessionCache = resumable{t.set.sessions, t.key}
	}
	return cfg
}
