package egress

import (
	"crypto/tls"
	"fmt"

	"quorumta/internal/system/textfile"
)

// TLS holds a transport's client-side TLS settings. The files are read for every session, so renewing them
// requires no reload.
type TLS struct {
	// Cert and Key are the files of the client certificate; "" for none.
	Cert, Key string
	// CA is a file of root certificates that replace the system roots; "" uses the system roots.
	CA string
	// Min is the lowest version; 0 means TLS 1.2.
	Min uint16
	// Ciphers lists the allowed TLS 1.2 cipher suites; nil means Go's defaults. TLS 1.3 suites are not
	// configurable.
	Ciphers []uint16
	// Implicit starts TLS before the greeting on every port (RFC 8314).
	Implicit bool
}

// Apply reads the configured files and applies the settings to cfg.
func (t *TLS) Apply(cfg *tls.Config) error {
	cfg.MinVersion = max(cfg.MinVersion, t.Min)
	if len(t.Ciphers) > 0 {
		cfg.CipherSuites = t.Ciphers
	}
	if t.Cert != "" {
		cert, err := textfile.KeyPair(t.Cert, t.Key)
		if err != nil {
			return fmt.Errorf("cannot read the client certificate: %w", err)
		}
		// Present the configured certificate regardless of which CAs the server lists.
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }
	}
	if t.CA == "" {
		return nil
	}
	roots, err := textfile.Roots(t.CA)
	if err != nil {
		return fmt.Errorf("cannot read the CA certificates: %w", err)
	}
	cfg.RootCAs = roots
	return nil
}
