package egress

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"github.com/go-jose/go-jose/v4"

	"quorumta/internal/textfile"
	"quorumta/internal/tlsutil"
)

// An assertion's validity starts before it is created, to allow for clock skew. Microsoft accepts a total of
// ten minutes, and providerGoogle an hour.
const (
	assertionValidBefore = 2 * time.Minute
	assertionValidAfter  = 5 * time.Minute
)

// assertionKey is a private key that signs JWT assertions.
type assertionKey struct {
	signer  jose.Signer
	account string // service account from a providerGoogle key file
	// certificate is nil if the key is registered without one.
	certificate *x509.Certificate
	// digest is the SHA-256 hash of the key's PEM text.
	digest [sha256.Size]byte
}

// readAssertionKey reads a private key in PEM, or the JSON key of a providerGoogle service account.
func readAssertionKey(c OAuthClient) (*assertionKey, error) {
	text, err := textfile.Read(c.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("key_file: %w", err)
	}
	var account struct {
		Email string `json:"client_email"`
		Key   string `json:"private_key"`
		KeyID string `json:"private_key_id"`
	}
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		if json.Unmarshal(text, &account) != nil || account.Key == "" {
			return nil, fmt.Errorf("key_file: %s is not a service account key; download a JSON key from the account's Keys page", c.KeyFile)
		}
		text = []byte(account.Key)
	}
	private, algorithm, err := parsePrivateKey(text)
	if err != nil {
		return nil, fmt.Errorf("key_file: %s %w", c.KeyFile, err)
	}
	k := &assertionKey{account: account.Email, digest: sha256.Sum256(text)}
	header := (&jose.SignerOptions{}).WithType("JWT")
	if id := cmp.Or(c.KeyID, account.KeyID); id != "" {
		header.WithHeader("kid", id)
	}
	if c.CertFile != "" {
		pair, err := textfile.LoadKeyPair(c.CertFile, c.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("cert_file: %w", err)
		}
		k.certificate = pair.Leaf
		sum := sha256.Sum256(pair.Leaf.Raw)
		header.WithHeader("x5t#S256", base64.RawURLEncoding.EncodeToString(sum[:]))
	}
	switch {
	case c.Provider != "" && algorithm != jose.RS256:
		return nil, fmt.Errorf("key_file: %s is not an RSA key, which %s requires", c.KeyFile, c.Provider)
	case c.Provider == providerMicrosoft:
		algorithm = jose.PS256 // https://learn.microsoft.com/entra/identity-platform/certificate-credentials
	}
	k.signer, err = jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: private}, header)
	if err != nil {
		return nil, fmt.Errorf("key_file: %w", err)
	}
	return k, nil
}

// parsePrivateKey returns the first RSA or P-256 private key in PEM text, and its signature algorithm.
func parsePrivateKey(text []byte) (crypto.PrivateKey, jose.SignatureAlgorithm, error) {
	for block, rest := pem.Decode(textfile.DecodePEM(text)); block != nil; block, rest = pem.Decode(rest) {
		if private, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
			return private, jose.RS256, nil
		}
		private, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		if err != nil {
			private, err = x509.ParseECPrivateKey(block.Bytes)
		}
		if err != nil {
			continue
		}
		if _, ok := private.(*rsa.PrivateKey); ok {
			return private, jose.RS256, nil
		}
		if ec, ok := private.(*ecdsa.PrivateKey); ok && ec.Curve == elliptic.P256() {
			return private, jose.ES256, nil
		}
	}
	return nil, "", errors.New("contains no usable private key; expected an unencrypted RSA or P-256 key in PEM format")
}

// CheckCertificate returns an error if the client has a certificate that is not valid at the given time.
func (c *OAuthCredentials) CheckCertificate(now time.Time) error {
	if c.key == nil || c.key.certificate == nil {
		return nil
	}
	return tlsutil.CheckValidity(c.key.certificate, now)
}

// CertificateExpiry returns the expiry of the client's certificate, or the zero time if it has none.
func (c *OAuthCredentials) CertificateExpiry() time.Time {
	if c.key == nil || c.key.certificate == nil {
		return time.Time{}
	}
	return c.key.certificate.NotAfter
}

// assertion returns a signed JWT (RFC 7523, section 3). Its subject is the user for the GrantJWTBearer grant, and
// otherwise the client.
func (c *OAuthCredentials) assertion(now time.Time) (string, error) {
	from := now.Add(-assertionValidBefore).Unix()
	claims := map[string]any{"iss": c.ID, "sub": c.ID, "aud": c.URL, "iat": from, "exp": now.Add(assertionValidAfter).Unix()}
	if c.Grant == GrantJWTBearer {
		claims["sub"] = c.User
	}
	if c.Provider == providerGoogle {
		claims["scope"] = c.Scope
	} else {
		claims["nbf"] = from
		claims["jti"] = newGUID()
	}
	text, err := json.Marshal(claims)
	if err != nil {
		return "", err
	}
	signed, err := c.key.signer.Sign(text)
	if err != nil {
		return "", fmt.Errorf("cannot sign the OAuth token request (JWT assertion): %w", err)
	}
	return signed.CompactSerialize()
}

// newGUID returns a random UUID (RFC 9562, section 5.4).
func newGUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // it never fails
	b[6] = b[6]&0x0f | 0x40
	b[8] = b[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
