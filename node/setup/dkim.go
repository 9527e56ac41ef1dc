package setup

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"time"

	"quorumta/config/value"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/security/dkim"
)

// SigningKey is a DKIM key for one domain.
type SigningKey struct {
	Domain, Selector string
	// PEM is the private key.
	PEM []byte
}

// ParseSigningDomain returns a domain in the form that DKIM uses: lowercase ASCII without a final dot.
func ParseSigningDomain(text string) (string, error) {
	domain, err := mail.Address{Local: "x", Domain: strings.ToLower(strings.TrimSuffix(text, "."))}.HostName()
	if err != nil || !value.IsHostName(domain) || !strings.Contains(domain, ".") {
		return "", fmt.Errorf("%q is not a domain; use the part after the @ of your addresses, such as corp.example", text)
	}
	return domain, nil
}

// DefaultSelector returns the selector of a key that is created at the given time.
func DefaultSelector(now time.Time) string { return now.UTC().Format("s20060102") }

// GenerateRSA fills in a new RSA key. It has 2048 bits, the most that all verifiers and DNS providers accept.
func (k *SigningKey) GenerateRSA() error { return k.setKey(rsa.GenerateKey(rand.Reader, 2048)) }

// GenerateEd25519 fills in a new Ed25519 key (RFC 8463).
func (k *SigningKey) GenerateEd25519() error {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	return k.setKey(private, err)
}

// setKey stores the result of generating a key.
func (k *SigningKey) setKey(private crypto.Signer, err error) error {
	var der []byte
	if err == nil {
		der, err = x509.MarshalPKCS8PrivateKey(private)
	}
	if err != nil {
		return fmt.Errorf("cannot generate a DKIM key: %w", err)
	}
	k.PEM = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	return nil
}

// Name returns the name of the key's rule.
func (k SigningKey) Name() string { return k.Selector + "." + k.Domain }

// File returns the path of the key, relative to the configuration.
func (k SigningKey) File() string { return "dkim/" + k.Domain + "." + k.Selector + ".pem" }

// Record returns the line of a zone file that publishes the key.
func (k SigningKey) Record() (string, error) {
	key, err := dkim.ParseKey(k.PEM)
	if err != nil {
		return "", err
	}
	return dns.TXTLine(dkim.RecordName(k.Selector, k.Domain), key.Record()), nil
}

// Rule returns an entry of the dkim section for the domain. It does not test the client, so it signs the mail of
// whichever clients are our own at the time, and no forged mail.
func (k SigningKey) Rule(staged bool) string {
	more := ""
	if staged {
		more = ", staged: true"
	}
	return fmt.Sprintf(`{name: %s, if: 'from.domain == %[2]q', domain: '%[2]q', selector: '%q', key: '%q'%s}`, k.Name(), k.Domain, k.Selector, k.File(), more)
}
