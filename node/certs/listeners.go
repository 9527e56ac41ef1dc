package certs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/value"
)

// Listeners holds all certificates that listeners may present.
type Listeners struct {
	all []*Certificate
	// acme manages the ACME certificates. It may be nil.
	acme *ACMEManager
	// named maps configured names to certificates. "" is the one in the tls section.
	named map[string]*Certificate
	// clients holds the CAs for client certificates. If it is nil, none are requested.
	clients *clientCAs
	// rsa backs up the certificate in the tls section.
	rsa *rsaFallback
}

// LoadListeners loads the listener certificates of f. acmeManager supplies the ACME certificates and may be nil.
func LoadListeners(f *config.File, acmeManager *ACMEManager, log *slog.Logger) (c Listeners, err error) {
	c.named = map[string]*Certificate{}
	c.rsa = &rsaFallback{dir: f.DataDir, log: log}
	list := f.Certificates
	if f.TLS.Cert != "" {
		list = append([]config.Certificate{{Cert: f.TLS.Cert, Key: f.TLS.Key}}, list...)
	}
	for _, x := range list {
		cert, err := Load(x.Cert, x.Key, log)
		if err != nil {
			return c, err
		}
		c.named[x.Name] = cert
		c.all = append(c.all, cert)
	}
	c.acme = acmeManager
	c = c.WithACME(f.ACME)
	if f.TLS.Clients != "" {
		c.clients, err = newClientCAs(f.TLS.Clients, log)
	}
	return c, err
}

// SwitchFiles makes each loaded certificate that list names read the files that list has for it. A push moves these files
// between the node's directory and the stored versions. SwitchFiles reports whether ls now matches list; adding, removing or
// reordering certificates needs a restart.
func (ls Listeners) SwitchFiles(list []config.Certificate) (matches bool) {
	var followed []*Certificate
	if first := ls.named[""]; first != nil {
		followed = append(followed, first)
	}
	matches = true
	for _, x := range list {
		loaded := ls.named[x.Name]
		followed = append(followed, loaded)
		if !slices.Contains(ls.all, loaded) {
			continue
		}
		if err := loaded.switchFiles(x.Cert, x.Key); err != nil {
			loaded.log.Error("failed to reload certificate; still using the previous one", "file", x.Cert, "error", err)
			matches = false
		}
	}
	return matches && slices.Equal(followed, ls.all)
}

// WithACME returns a copy of ls that also has the ACME certificates in section, which may be nil.
func (ls Listeners) WithACME(section *value.ACME) Listeners {
	if section == nil || ls.acme == nil {
		return ls
	}
	ls.named = maps.Clone(ls.named)
	for _, x := range section.Certificates {
		ls.named[x.Name] = &Certificate{issued: func() *tls.Certificate { return ls.acme.Get(x.Name) }}
	}
	return ls
}

// ListenerConfig returns the TLS configuration of l, or nil if it has no certificate. A client certificate may be
// requested, but never causes a rejection.
func (ls Listeners) ListenerConfig(l *value.Listener) *tls.Config {
	presented := ls.ServerConfig(l.Certificate)
	if presented == nil {
		return nil
	}
	minimum := config.ListenerTLSMinimum(l)
	presented.MinVersion = cmp.Or(minimum.MinVersionID(), presented.MinVersion)
	presented.CipherSuites = minimum.CipherSuiteIDs()
	if ls.clients != nil {
		presented.ClientAuth = tls.RequestClientCert
		presented.ClientCAs = ls.clients.current()
	}
	return presented
}

// ClientCAs returns the current CAs for client certificates, or nil if none are configured.
func (ls Listeners) ClientCAs() *x509.CertPool {
	if ls.clients == nil {
		return nil
	}
	return ls.clients.current()
}

// ServerConfig returns a TLS configuration that presents the named certificate, or nil if there is none. If a client
// requests a name (SNI) that this certificate lacks, it gets the first one that has it. Mail servers request
// the MX host name, if any, and most verify nothing. A client that cannot use a certificate's key type gets
// another certificate, so an RSA one can back up an ECDSA one.
func (ls Listeners) ServerConfig(name string) *tls.Config {
	own := ls.named[name]
	if own == nil {
		return nil
	}
	config := own.serverConfig()
	config.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		return ls.choose(own.Get(), hello), nil
	}
	return config
}

// choose returns the certificate for a client. Among those that the client supports, it prefers the first for the
// requested name, then the listener's configured one, then one for the same host as that, and then any other. The last
// resort is an RSA counterpart of the default certificate, which may be generated now.
func (ls Listeners) choose(configured *tls.Certificate, hello *tls.ClientHelloInfo) *tls.Certificate {
	if configured == nil {
		return nil
	}
	helloWithoutName := *hello
	helloWithoutName.ServerName = ""
	usable := func(p *tls.Certificate) bool { return p != nil && helloWithoutName.SupportsCertificate(p) == nil }
	if (hello.ServerName == "" || configured.Leaf.VerifyHostname(hello.ServerName) == nil) && usable(configured) {
		return configured
	}
	candidates := []*tls.Certificate{configured}
	for _, other := range ls.all {
		candidates = append(candidates, other.Get())
	}
	if ls.acme != nil && hello.ServerName != "" {
		candidates = append(candidates, ls.acme.ForHost(hello.ServerName))
	}
	candidates = slices.DeleteFunc(candidates, func(p *tls.Certificate) bool { return !usable(p) })
	for _, name := range append([]string{hello.ServerName}, configured.Leaf.DNSNames...) {
		for _, p := range candidates {
			if p.Leaf.VerifyHostname(name) == nil {
				return p
			}
		}
	}
	if len(candidates) > 0 {
		return candidates[0]
	}
	// A check of DNS records has no connection. No DANE or MTA-STS policy is expected to cover the last resort.
	if first := ls.named[""]; first != nil && hello.Conn != nil {
		if pair := ls.rsa.get(first.Get().Leaf); usable(pair) {
			return pair
		}
	}
	return configured
}

// Describe returns what the status reports about the certificate of l, without the given names of the node. It returns
// false if l presents none.
func (ls Listeners) Describe(l *value.Listener, ownNames ...string) (api.PresentedCertificate, bool) {
	cert := ls.named[l.Certificate]
	if cert == nil || l.TLSMode() == "off" {
		return api.PresentedCertificate{}, false
	}
	pair := cert.Get()
	if pair == nil {
		return api.PresentedCertificate{}, false
	}
	described := api.PresentedCertificate{Listener: l.Name}
	if issuer := pair.Leaf.Issuer; !bytes.Equal(pair.Leaf.RawIssuer, pair.Leaf.RawSubject) {
		// A public CA signs with several intermediates, which differ in their common names.
		described.Issuer = cmp.Or(strings.Join(issuer.Organization, ", "), issuer.CommonName)
	}
	for _, name := range pair.Leaf.DNSNames {
		if !slices.ContainsFunc(ownNames, func(own string) bool { return strings.EqualFold(own, name) }) {
			described.Names = append(described.Names, strings.ToLower(name))
		}
	}
	return described, true
}

// List returns the expiry time of each certificate, by file or configured name.
func (ls Listeners) List() (all []api.Certificate) {
	for _, cert := range ls.all {
		leaf := cert.Get().Leaf
		path, _ := cert.files()
		name := filepath.Base(path)
		if slices.ContainsFunc(all, func(c api.Certificate) bool { return c.Name == name }) {
			name = path // certificates with the same name would share one alert
		}
		all = append(all, api.Certificate{Name: name, Issued: api.Time{Time: leaf.NotBefore}, Expires: api.Time{Time: leaf.NotAfter}})
	}
	if ls.acme != nil {
		all = append(all, ls.acme.List()...)
	}
	return all
}
