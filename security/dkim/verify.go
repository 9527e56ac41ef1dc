package dkim

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/mail/header"
)

// ReceivedSignature is a parsed DKIM-Signature field of an inbound message.
type ReceivedSignature struct {
	// Domain (d=) and Selector (s=) locate the key, in lowercase. They are untrusted input, and are certain to
	// be valid names only if ParseSignature succeeded.
	Domain, Selector string
	// Algorithm is a=, and Value b=.
	Algorithm, Value string

	field         header.Field
	canon         CanonPair
	names         []string
	identity      string // the domain of i=
	bodyHash      string
	hasBodyLength bool // l= is present
	expires       int64
}

// Verification failures (RFC 6376, section 3.9).
var (
	// ErrBodyChanged means that the body hash does not match.
	ErrBodyChanged = errors.New("the body has changed since it was signed")
	// ErrPartialBody means that a signature with l= does not match the whole body. Either the body has changed
	// or only part of it is signed, which proves nothing (RFC 6376, section 8.2).
	ErrPartialBody = errors.New("signature covers only part of the body")
	// errExpired means that the time in x= has passed.
	errExpired = errors.New("signature has expired")
	// errNoKey means that the domain publishes no key for the selector.
	errNoKey = errors.New("public key not found")
)

// algorithms lists the accepted values of a=. RFC 8301, section 3.1, forbids rsa-sha1.
var algorithms = []string{"rsa-sha256", "ed25519-sha256"}

// ParseSignature parses and validates a DKIM-Signature field (RFC 6376, section 3.5). On error, the result still holds
// the tags that could be parsed.
func ParseSignature(f header.Field) (*ReceivedSignature, error) {
	s := &ReceivedSignature{field: f}
	tags, err := parseTags(f.Value())
	if err != nil {
		return s, err
	}
	s.Domain = strings.ToLower(tags["d"])
	s.Selector = strings.ToLower(tags["s"])
	s.Algorithm = tags["a"]
	s.Value = tags["b"]
	s.bodyHash = tags["bh"]
	_, s.hasBodyLength = tags["l"]
	for _, name := range []string{"v", "a", "b", "bh", "d", "h", "s"} {
		if tags[name] == "" {
			return s, fmt.Errorf("the signature has no %s= tag", name)
		}
	}
	var ok bool
	s.canon, ok = ParseCanonPair(tags["c"])
	if !ok {
		return s, errors.New("unknown canonicalization (c=)")
	}
	switch {
	case tags["v"] != "1":
		return s, errors.New("unknown signature version")
	case !slices.Contains(algorithms, s.Algorithm):
		return s, errors.New("unknown or weak signature algorithm (a=)")
	case !isValidDomain(s.Domain) || !isValidDomain(s.Selector) || !strings.Contains(s.Domain, "."):
		return s, errors.New("invalid signing domain (d=) or selector (s=)")
	case tags["q"] != "" && !slices.Contains(strings.Split(tags["q"], ":"), "dns/txt"):
		return s, errors.New("unsupported query method (q=)")
	}
	s.names = strings.Split(tags["h"], ":")
	if !slices.ContainsFunc(s.names, func(n string) bool { return strings.EqualFold(n, "From") }) {
		return s, errors.New("the From header is not signed")
	}
	s.identity = s.Domain
	if tags["i"] != "" {
		_, domain, at := strings.CutLast(tags["i"], "@")
		s.identity = strings.ToLower(domain)
		if !at || (s.identity != s.Domain && !strings.HasSuffix(s.identity, "."+s.Domain)) {
			return s, errors.New("identity (i=) is outside the signing domain")
		}
	}
	return s, s.parseExpiry(tags["t"], tags["x"])
}

// parseExpiry stores the expiration time (x=) and checks that it follows the timestamp (t=).
func (r *ReceivedSignature) parseExpiry(created, expires string) error {
	if expires == "" {
		return nil
	}
	x, err := strconv.ParseInt(expires, 10, 64)
	if err != nil {
		return errors.New("invalid expiration time (x=)")
	}
	r.expires = x
	if t, err := strconv.ParseInt(created, 10, 64); created != "" && (err != nil || t >= x) {
		return errors.New("the signature's timestamp (t=) is invalid or not before its expiration time (x=)")
	}
	return nil
}

// BodyCanonicalization returns the canonicalization of the body hash that Verify needs.
func (r *ReceivedSignature) BodyCanonicalization() Canonicalization { return r.canon.Body }

// maxKeyRecords limits the records tried per selector. There should be only one.
const maxKeyRecords = 3

// Verify checks the signature against the header, the body hash and the selector's key records. ErrBodyChanged
// and ErrBadSignature mean that the message was modified or the signature is forged. Other errors mean that
// the signature or its key is unusable.
func (r *ReceivedSignature) Verify(h header.Header, bodyHash []byte, records []string, now time.Time) error {
	if r.expires != 0 && now.Unix() > r.expires {
		return errExpired
	}
	err := errNoKey
	hash := hashHeader(h, r.names, r.canon.Header, stripSignatureValue(r.field))
	for _, record := range records[:min(len(records), maxKeyRecords)] {
		err = r.verifyWithRecord(hash, record)
		if err == nil {
			break
		}
	}
	if err != nil {
		return err
	}
	if r.bodyHash == base64.StdEncoding.EncodeToString(bodyHash) {
		return nil
	}
	if r.hasBodyLength {
		return ErrPartialBody
	}
	return ErrBodyChanged
}

// verifyWithRecord verifies the header hash with the key in one DNS record.
func (r *ReceivedSignature) verifyWithRecord(hash []byte, record string) error {
	key, err := ParseRecord(record)
	if err != nil {
		return err
	}
	if key.strict && r.identity != r.Domain {
		return errors.New("the identity (i=) is in a subdomain, but the key record forbids subdomains (t=s)")
	}
	return key.Verify(r.Algorithm, hash, r.Value)
}
