package egress

import (
	"crypto/tls"
	"fmt"
	"time"

	"quorumta/internal/textfile"
	"quorumta/internal/tlsutil"
)

// TLS holds a transport's client-side TLS settings. The files are read for every session, so renewing them
// requires no reload.
type TLS struct {
	// Cert and Key are the files of the client certificate; "" for none.
	Cert, Key string
	// Managed, if not nil, returns the current client certificate instead. An error defers the mail.
	Managed func() (*tls.Certificate, error)
	// CA is a file of root certificates that replace the system roots; "" uses the system roots.
	CA string
	// MinVersion is the lowest version; 0 means TLS 1.2.
	MinVersion uint16
	// Ciphers lists the allowed TLS 1.2 cipher suites; nil means Go's defaults. TLS 1.3 suites are not
	// configurable.
	Ciphers []uint16
	// Implicit starts TLS before the greeting on every port (RFC 8314).
	Implicit bool
}

// Apply reads the configured files and applies the settings to cfg.
func (t *TLS) Apply(cfg *tls.Config) error {
	cfg.MinVersion = max(cfg.MinVersion, t.MinVersion)
	if len(t.Ciphers) > 0 {
		cfg.CipherSuites = t.Ciphers
	}
	cert, err := t.clientCertificate()
	if err != nil {
		return err
	}
	if cert != nil {
		// Present the configured certificate regardless of which CAs the server lists.
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
	}
	if t.CA == "" {
		return nil
	}
	roots, err := textfile.LoadRoots(t.CA)
	if err != nil {
		return fmt.Errorf("cannot read the CA certificates: %w", err)
	}
	cfg.RootCAs = roots
	return nil
}

// clientCertificate returns the client certificate, or nil if there is none. An invalid one is an error,
// because a server might reject mail permanently after seeing it.
func (t *TLS) clientCertificate() (*tls.Certificate, error) {
	if t.Managed != nil {
		return t.Managed()
	}
	if t.Cert == "" {
		return nil, nil
	}
	cert, err := textfile.LoadKeyPair(t.Cert, t.Key)
	if err != nil {
		return nil, fmt.Errorf("cannot read the client certificate: %w", err)
	}
	if err := tlsutil.CheckValidity(cert.Leaf, time.Now()); err != nil {
		return nil, fmt.Errorf("%s: %w; mail that uses it waits until the file is replaced", t.Cert, err)
	}
	return &cert, nil
}
