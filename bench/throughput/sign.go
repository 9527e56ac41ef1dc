package throughput

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"io"
	"os"

	"github.com/emersion/go-msgauth/dkim"
)

// rsaBits is the size of the DKIM keys.
const rsaBits = 2048

// authorKey holds the DKIM key with which the clients' domain signs its mail.
type authorKey struct {
	key    *rsa.PrivateKey
	public string
}

// authorDomain is the domain of the From header and envelope sender of generated mail.
const (
	authorDomain   = "bench.example"
	authorSelector = "load"
)

// newAuthor generates the DKIM key of the clients' domain.
func newAuthor() (*authorKey, error) {
	key, err := rsa.GenerateKey(rand.Reader, rsaBits)
	if err != nil {
		return nil, err
	}
	return &authorKey{key, dkimRecord(key)}, nil
}

// Sign returns a DKIM-Signature header for the given From header and body. It is meant for load.Options.Sign.
func (s *CheckedSetup) Sign(from, body string) (string, error) {
	signer, err := dkim.NewSigner(&dkim.SignOptions{
		Domain: authorDomain, Selector: authorSelector, Signer: s.author.key, Hash: crypto.SHA256, HeaderKeys: []string{"From"},
		HeaderCanonicalization: dkim.CanonicalizationRelaxed, BodyCanonicalization: dkim.CanonicalizationRelaxed,
	})
	if err != nil {
		return "", err
	}
	_, err = io.WriteString(signer, from+"\r\n"+body)
	if err != nil {
		return "", err
	}
	err = signer.Close()
	if err != nil {
		return "", err
	}
	return signer.Signature(), nil
}

// writeDKIMKey generates the relay's DKIM key, writes it to path, and returns its DNS record.
func writeDKIMKey(path string) (string, error) {
	key, err := rsa.GenerateKey(rand.Reader, rsaBits)
	if err != nil {
		return "", err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	return dkimRecord(key), os.WriteFile(path, text, 0o600)
}

// dkimRecord returns the TXT record that publishes key.
func dkimRecord(key *rsa.PrivateKey) string {
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		return "" // cannot happen for an RSA key
	}
	return "v=DKIM1; k=rsa; p=" + base64.StdEncoding.EncodeToString(public)
}
