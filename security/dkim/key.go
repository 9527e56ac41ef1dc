package dkim

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/fips140"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
)

// The required and the recommended size of an RSA signing key (RFC 8301, section 3.2).
const (
	minSigningRSABits  = 1024
	recommendedRSABits = 2048
)

// Key is a private key and its algorithm. It is safe for concurrent use.
type Key struct {
	private   crypto.Signer
	algorithm string
}

// ParseKey parses the first private key in PEM data: PKCS #1 (RSA) or PKCS #8 (RSA, Ed25519). It also accepts an
// Ed25519 seed in base64, alone as dkimpy stores it or followed by the public key as rspamd does.
func ParseKey(text []byte) (*Key, error) {
	raw, err := base64.StdEncoding.DecodeString(string(bytes.TrimSpace(text)))
	if err == nil && (len(raw) == ed25519.SeedSize || len(raw) == ed25519.PrivateKeySize) {
		key := ed25519.NewKeyFromSeed(raw[:ed25519.SeedSize])
		if !bytes.HasPrefix(key, raw) {
			return nil, errors.New("the Ed25519 key's public half does not match its private half")
		}
		return newKey(key)
	}
	for rest := text; ; {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil || block.Headers["DEK-Info"] != "" {
			return nil, explainUnusableKey(text)
		}
		switch block.Type {
		case "RSA PRIVATE KEY":
			key, err := x509.ParsePKCS1PrivateKey(block.Bytes)
			if err != nil {
				return nil, fmt.Errorf("invalid PKCS #1 private key: %w", err)
			}
			return newKey(key)
		case "PRIVATE KEY":
			key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
			if err != nil {
				return nil, fmt.Errorf("invalid PKCS #8 private key: %w", err)
			}
			return newKey(key)
		}
	}
}

// explainUnusableKey returns the reason why text has no private key that ParseKey can decode.
func explainUnusableKey(text []byte) error {
	has := func(s string) bool { return bytes.Contains(text, []byte(s)) }
	switch {
	case !has("PRIVATE KEY-----"):
		return errors.New("no PEM private key found")
	case has("ENCRYPTED"):
		return errors.New("the key is encrypted; remove its passphrase with openssl pkey -in FILE -out NEW")
	case !has("BEGIN PRIVATE KEY") && !has("BEGIN RSA PRIVATE KEY"):
		return errors.New("a DKIM key must be RSA or Ed25519, in PKCS #1 or PKCS #8 format; create one with quorumta dkim create")
	case !has("-----END"):
		return errors.New("the key is truncated: it has no END line")
	}
	return errors.New("the key is not valid PEM: BEGIN and END must be on lines of their own, without indentation, and enclose only base64")
}

// newKey validates a private key and selects its signing algorithm.
func newKey(private any) (*Key, error) {
	switch key := private.(type) {
	case *rsa.PrivateKey:
		if bits := key.N.BitLen(); bits < minSigningRSABits {
			return nil, fmt.Errorf("the RSA key has %d bits; at least %d are required (RFC 8301, section 3.2)", bits, minSigningRSABits)
		}
		if bits := key.N.BitLen(); bits < recommendedRSABits && fips140.Enabled() {
			return nil, fmt.Errorf("the RSA key has %d bits; FIPS 140-3 mode requires at least %d", bits, recommendedRSABits)
		}
		key.Precompute()
		return &Key{key, "rsa-sha256"}, nil
	case ed25519.PrivateKey:
		return &Key{key, "ed25519-sha256"}, nil
	}
	return nil, fmt.Errorf("a DKIM key must be RSA or Ed25519, but this key has the type %T", private)
}

// Algorithm returns the value of the a= tag: "rsa-sha256" or "ed25519-sha256".
func (k *Key) Algorithm() string { return k.algorithm }

// IsWeak reports whether k is an RSA key that is shorter than recommended.
func (k *Key) IsWeak() bool {
	key, ok := k.private.(*rsa.PrivateKey)
	return ok && key.N.BitLen() < recommendedRSABits
}

// Public returns the public key.
func (k *Key) Public() crypto.PublicKey { return k.private.Public() }

// Sign signs a SHA-256 hash with RSASSA-PKCS1-v1_5 (RFC 6376, section 3.3.1) or PureEdDSA (RFC 8463, section
// 3).
func (k *Key) Sign(hash []byte) ([]byte, error) {
	kind := crypto.SHA256
	if _, ok := k.private.(ed25519.PrivateKey); ok {
		kind = crypto.Hash(0)
	}
	signature, err := k.private.Sign(nil, hash, kind)
	if err != nil {
		return nil, fmt.Errorf("cannot create the signature: %w", err)
	}
	return signature, nil
}
