package dkim

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/security/mailauth/canon"
	"quorumta/mail/header"
)

// Received is a signature that a message came with.
type Received struct {
	// Domain (d=) and Selector (s=) say where its key is, in lower case. They are what a
	// stranger wrote: names where Parse has no error, else anything.
	Domain, Selector string
	// Algorithm is a=, and Value b=.
	Algorithm, Value string

	field    header.Field
	canon    canon.Pair
	names    []string
	identity string // the domain of i=
	bodyHash string
	part     bool // it has l=
	expires  int64
}

// What is wrong with a signature that does not hold (RFC 6376, section 3.9).
var (
	// ErrBodyChanged means that the body is not the signed one.
	ErrBodyChanged = errors.New("the body has changed")
	// ErrPart means that the signature covers a part of the body, to which anything can be
	// added (RFC 6376, section 8.2), so that it says nothing; or that the body has changed.
	ErrPart = errors.New("signature covers only part of the body")
	// ErrExpired means that it was to be believed until x=.
	ErrExpired = errors.New("signature has expired")
	// ErrNoKey means that the domain has no key of the selector.
	ErrNoKey = errors.New("public key not found")
)

// algorithms that signatures can have; RFC 8301, section 3.1, forbids to believe others.
var algorithms = []string{"rsa-sha256", "ed25519-sha256"}

// Parse reads a DKIM-Signature (RFC 6376, section 3.5). Beside an error the signature has what
// could be read of it.
func Parse(f header.Field) (*Received, error) {
	s := &Received{field: f}
	tags, err := ParseTags(f.Value())
	if err != nil {
		return s, err
	}
	s.Domain, s.Selector = strings.ToLower(tags["d"]), strings.ToLower(tags["s"])
	s.Algorithm, s.Value, s.bodyHash = tags["a"], tags["b"], tags["bh"]
	_, s.part = tags["l"]
	for _, name := range []string{"v", "a", "b", "bh", "d", "h", "s"} {
		if tags[name] == "" {
			return s, fmt.Errorf("missing %s= tag", name)
		}
	}
	var ok bool
	if s.canon, ok = canon.ParsePair(tags["c"]); !ok {
		return s, errors.New("unknown canonicalization (c=)")
	}
	switch {
	case tags["v"] != "1":
		return s, errors.New("unknown signature version")
	case !slices.Contains(algorithms, s.Algorithm):
		return s, errors.New("unknown or weak algorithm")
	case !IsDomain(s.Domain) || !IsDomain(s.Selector) || !strings.Contains(s.Domain, "."):
		return s, errors.New("invalid d= or s= tag")
	case tags["q"] != "" && !slices.Contains(strings.Split(tags["q"], ":"), "dns/txt"):
		return s, errors.New("unsupported query method (q=)")
	}
	s.names = strings.Split(tags["h"], ":")
	if !slices.ContainsFunc(s.names, func(n string) bool { return strings.EqualFold(n, "From") }) {
		return s, errors.New("the From header is not signed")
	}
	if s.identity = s.Domain; tags["i"] != "" {
		_, domain, at := cutLast(tags["i"], "@")
		s.identity = strings.ToLower(domain)
		if !at || s.identity != s.Domain && !strings.HasSuffix(s.identity, "."+s.Domain) {
			return s, errors.New("identity (i=) is outside the signing domain")
		}
	}
	return s, s.times(tags["t"], tags["x"])
}

// times reads when it was made, and how long it is to be believed.
func (s *Received) times(made, expires string) error {
	if expires == "" {
		return nil
	}
	x, err := strconv.ParseInt(expires, 10, 64)
	if err != nil {
		return errors.New("invalid expiration time (x=)")
	}
	s.expires = x
	if t, err := strconv.ParseInt(made, 10, 64); made != "" && (err != nil || t >= x) {
		return errors.New("signature expires before its timestamp")
	}
	return nil
}

// Body is the form in which Verify needs the body's hash.
func (s *Received) Body() canon.Form { return s.canon.Body }

// mostKeys is how many records of a selector are tried. There should be one.
const mostKeys = 3

// Verify checks the signature of a message with the header h, by the records that were found
// for its selector. The error says why it does not hold: ErrBodyChanged and ErrBadSignature,
// where somebody has changed the message, or it was never signed; others, where it cannot be
// believed whatever the message is.
func (s *Received) Verify(h header.Header, bodyHash []byte, records []string, now time.Time) error {
	if s.expires != 0 && now.Unix() > s.expires {
		return ErrExpired
	}
	err := ErrNoKey
	hash := Hash(h, s.names, s.canon.Header, Unsigned(s.field))
	for _, record := range records[:min(len(records), mostKeys)] {
		if err = s.verify(hash, record); err == nil {
			break
		}
	}
	if err != nil {
		return err
	}
	if s.bodyHash == base64.StdEncoding.EncodeToString(bodyHash) {
		return nil
	}
	if s.part {
		return ErrPart
	}
	return ErrBodyChanged
}

// verify checks it by one record.
func (s *Received) verify(hash []byte, record string) error {
	key, err := ParseRecord(record)
	if err != nil {
		return err
	}
	if key.strict && s.identity != s.Domain {
		return errors.New("key does not allow subdomains")
	}
	return key.Verify(s.Algorithm, hash, s.Value)
}
