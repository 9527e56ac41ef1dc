package certificate

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"path/filepath"

	"quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/node/keys/acme"
)

// Listeners holds all certificates that listeners may present.
type Listeners struct {
	all []*Certificate
	// issued manages the ACME certificates. It may be nil.
	issued *acme.Keeper
	// named maps configured names to certificates. "" is the one in the tls section.
	named map[string]*Certificate
	// clients holds the CAs for client certificates. If it is nil, none are requested.
	clients *clientCAs
}

// ForListeners loads the listener certificates of f. issued supplies the ACME certificates and may be nil.
func ForListeners(f *config.File, issued *acme.Keeper, log *slog.Logger) (c Listeners, err error) {
	c.named = map[string]*Certificate{}
	list := f.Certificates
	if f.TLS.Cert != "" {
		list = append([]config.Certificate{{Cert: f.TLS.Cert, Key: f.TLS.Key}}, list...)
	}
	for _, x := range list {
		read, err := New(x.Cert, x.Key, log)
		if err != nil {
			return c, err
		}
		c.named[x.Name] = read
		c.all = append(c.all, read)
	}
	if c.issued = issued; f.ACME != nil && c.issued != nil {
		for _, x := range f.ACME.Certificates {
			c.named[x.Name] = &Certificate{issued: func() *tls.Certificate { return c.issued.Get(x.Name) }}
		}
	}
	if f.TLS.Clients != "" {
		c.clients, err = newClientCAs(f.TLS.Clients, log)
	}
	return c, err
}

// Listener returns the TLS configuration of l, or nil if it has no certificate. A client certificate may be
// requested, but never causes a rejection.
func (c Listeners) Listener(l *config.Listener) *tls.Config {
	shown := c.Server(l.Certificate)
	if shown == nil {
		return nil
	}
	floor := config.ListenerTLSMinimum(l)
	shown.MinVersion, shown.CipherSuites = cmp.Or(floor.Version(), shown.MinVersion), floor.Suites()
	if c.clients != nil {
		shown.ClientAuth, shown.ClientCAs = tls.RequestClientCert, c.clients.current()
	}
	return shown
}

// Clients returns the current CAs for client certificates, or nil if none are configured.
func (c Listeners) Clients() *x509.CertPool {
	if c.clients == nil {
		return nil
	}
	return c.clients.current()
}

// Server returns a TLS configuration that presents the named certificate, or nil if there is none. If a client
// requests a name (SNI) that this certificate lacks, it gets the first one that has it. Mail servers request
// the MX host name, if any, and most verify nothing.
func (c Listeners) Server(name string) *tls.Config {
	own := c.named[name]
	if own == nil {
		return nil
	}
	config := own.serverConfig()
	config.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		pair := own.Get()
		if hello.ServerName == "" || pair.Leaf.VerifyHostname(hello.ServerName) == nil {
			return pair, nil
		}
		for _, other := range c.all {
			if p := other.Get(); p.Leaf.VerifyHostname(hello.ServerName) == nil {
				return p, nil
			}
		}
		if c.issued != nil {
			if p := c.issued.For(hello.ServerName); p != nil {
				return p, nil
			}
		}
		return pair, nil
	}
	return config
}

// List returns the expiry time of each certificate, by file or configured name.
func (c Listeners) List() (all []api.Certificate) {
	for _, one := range c.all {
		all = append(all, api.Certificate{Name: filepath.Base(one.certFile), Expires: api.Time{Time: one.Expires()}})
	}
	if c.issued != nil {
		all = append(all, c.issued.List()...)
	}
	return all
}
