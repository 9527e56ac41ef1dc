package dkim

import (
	"crypto"
	"crypto/ed25519"
	"crypto/fips140"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// PublicKey is a DKIM key published in DNS.
type PublicKey struct {
	key       crypto.PublicKey
	algorithm string
	// strict forbids identities in subdomains (t=s).
	strict bool
}

// errRevoked means that the record has an empty p= tag (RFC 6376, section 3.6.1).
var errRevoked = errors.New("the signing domain has revoked the key")

// minVerifyRSABits is the minimum size of a key accepted for verification (RFC 8301, section 3.2).
const minVerifyRSABits = 1024

// maxVerifyRSABits limits verification time, which grows with the size of a key that the sender chooses.
const maxVerifyRSABits = 8192

// RecordName returns the DNS name of the key record for a selector and domain (RFC 6376, section 3.6.2.1).
func RecordName(selector, domain string) string { return selector + "._domainkey." + domain }

// Record returns the text of the DNS record that publishes the key.
func (k *Key) Record() string {
	if public, ok := k.Public().(ed25519.PublicKey); ok {
		return "v=DKIM1; k=ed25519; p=" + base64.StdEncoding.EncodeToString(public)
	}
	data, _ := x509.MarshalPKIXPublicKey(k.Public()) // newKey has checked the type
	return "v=DKIM1; k=rsa; p=" + base64.StdEncoding.EncodeToString(data)
}

// ParseRecord parses a DKIM key record (RFC 6376, section 3.6.1; RFC 8463).
func ParseRecord(text string) (*PublicKey, error) {
	tags, err := parseTags(text)
	if err != nil {
		return nil, fmt.Errorf("invalid key record: %w", err)
	}
	if v, ok := tags["v"]; ok && v != "DKIM1" {
		return nil, fmt.Errorf("invalid key record: unsupported version %q", v)
	}
	if h, ok := tags["h"]; ok && !slices.Contains(strings.Split(h, ":"), "sha256") {
		return nil, errors.New("invalid key record: its hash algorithms (h=) do not include SHA-256")
	}
	if s, ok := tags["s"]; ok && !slices.ContainsFunc(strings.Split(s, ":"), func(of string) bool { return of == "*" || of == "email" }) {
		return nil, errors.New("invalid key record: its service types (s=) do not include email")
	}
	p, ok := tags["p"]
	if !ok {
		return nil, errors.New("invalid key record: the public key (p=) is missing")
	}
	if p == "" {
		return nil, errRevoked
	}
	data, err := base64.StdEncoding.DecodeString(p)
	if err != nil {
		return nil, fmt.Errorf("invalid key record: %w", err)
	}
	key, err := parsePublic(tags["k"], data)
	if err != nil {
		return nil, fmt.Errorf("invalid key record: %w", err)
	}
	key.strict = slices.Contains(strings.Split(tags["t"], ":"), "s")
	return key, nil
}

// CompareRecords returns the reason why a verifier that finds the record published would reject signatures by the
// key in the record ours, or nil if it would accept them.
func CompareRecords(published, ours string) error {
	found, err := ParseRecord(published)
	if err != nil {
		return err
	}
	want, err := ParseRecord(ours)
	if err != nil {
		return err
	}
	if !want.key.(interface{ Equal(crypto.PublicKey) bool }).Equal(found.key) {
		return errors.New("the record has a different key")
	}
	return nil
}

// parsePublic parses the key data for the key type kind (k=).
func parsePublic(kind string, data []byte) (*PublicKey, error) {
	switch kind {
	case "", "rsa":
		return parseRSA(data)
	case "ed25519":
		if len(data) != ed25519.PublicKeySize {
			return nil, errors.New("the Ed25519 key has the wrong length")
		}
		return &PublicKey{key: ed25519.PublicKey(data), algorithm: "ed25519-sha256"}, nil
	}
	return nil, fmt.Errorf("unsupported key type %q", kind)
}

// parseRSA parses a SubjectPublicKeyInfo, or the bare RSAPublicKey that RFC 6376 specifies, and checks the key
// size.
func parseRSA(data []byte) (*PublicKey, error) {
	key, err := x509.ParsePKIXPublicKey(data)
	if err != nil {
		key, err = x509.ParsePKCS1PublicKey(data)
		if err != nil {
			return nil, err
		}
	}
	public, ok := key.(*rsa.PublicKey)
	if !ok || public.N.BitLen() < minVerifyRSABits {
		return nil, fmt.Errorf("the public key is not an RSA key of at least %d bits", minVerifyRSABits)
	}
	if public.N.BitLen() > maxVerifyRSABits {
		return nil, fmt.Errorf("the public key is longer than %d bits", maxVerifyRSABits)
	}
	return &PublicKey{key: public, algorithm: "rsa-sha256"}, nil
}

// ErrBadSignature means that the signature does not match the key and the hash.
var ErrBadSignature = errors.New("the signature does not verify")

// Verify checks a base64 signature (b=) over a SHA-256 hash. algorithm is the value of a=.
func (k *PublicKey) Verify(algorithm string, hash []byte, signature string) error {
	data, err := base64.StdEncoding.DecodeString(signature)
	if err != nil || algorithm != k.algorithm {
		return ErrBadSignature
	}
	valid := false
	switch key := k.key.(type) {
	case *rsa.PublicKey:
		// Senders still use 1024-bit keys. NIST SP 800-131A allows verifying their signatures, and calling a good
		// one bad could reject the message.
		fips140.WithoutEnforcement(func() { valid = rsa.VerifyPKCS1v15(key, crypto.SHA256, hash, data) == nil })
	case ed25519.PublicKey:
		valid = ed25519.Verify(key, hash, data)
	}
	if !valid {
		return ErrBadSignature
	}
	return nil
}
