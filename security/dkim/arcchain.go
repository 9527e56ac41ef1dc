package dkim

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/mail/header"
)

// ChainStatus is the chain validation status, the value of cv= (RFC 8617, section 4.4).
type ChainStatus string

// Chain validation statuses.
const (
	ChainNone ChainStatus = "none"
	ChainPass ChainStatus = "pass"
	ChainFail ChainStatus = "fail"
)

// maxARCSets is the maximum length of a chain (RFC 8617, section 4.2.1).
const maxARCSets = 50

// The three header fields of an ARC set.
const (
	arcSealName             = "ARC-Seal"
	arcMessageSignatureName = "ARC-Message-Signature"
	arcResultsName          = "ARC-Authentication-Results"
)

// arcSet holds the header fields of one ARC instance.
type arcSet struct {
	results, message, seal             header.Field
	resultsTags, messageTags, sealTags map[string]string
}

// Chain holds the ARC sets of a message.
type Chain struct {
	sets []arcSet
	// maxInstance is the highest instance number seen, even in an incomplete set.
	maxInstance int
	// structureErr is the structural error in the chain, if any.
	structureErr error
}

// ReadChain extracts the ARC chain from a header and checks its structure (RFC 8617, section 5.2, steps 1 to 3).
func ReadChain(h header.Header) Chain {
	var c Chain
	found := map[int]*arcSet{}
	for _, f := range h {
		if err := c.addField(f, found); err != nil {
			c.structureErr = err
		}
	}
	if c.structureErr != nil {
		return c
	}
	for i := 1; i <= c.maxInstance; i++ {
		s := found[i]
		if s == nil || s.results == "" || s.message == "" || s.seal == "" {
			c.structureErr = fmt.Errorf("ARC set i=%d is incomplete: one of its three headers is missing", i)
			return c
		}
		want := ChainPass
		if i == 1 {
			want = ChainNone
		}
		cv := ChainStatus(s.sealTags["cv"])
		if cv == ChainFail && i == c.maxInstance {
			c.structureErr = errChainFailed
		} else if cv != want {
			c.structureErr = fmt.Errorf("ARC-Seal i=%d has chain status cv=%s instead of cv=%s", i, cv, want)
		}
		c.sets = append(c.sets, *s)
	}
	return c
}

// errChainFailed means that an earlier relay has already sealed the chain as failed.
var errChainFailed = errors.New("an earlier relay marked the ARC chain as failed (cv=fail)")

// addField parses an ARC header field into its set in found. It ignores other fields.
func (c *Chain) addField(f header.Field, found map[int]*arcSet) error {
	name := f.Name()
	if !slices.ContainsFunc([]string{arcSealName, arcMessageSignatureName, arcResultsName}, func(n string) bool { return strings.EqualFold(n, name) }) {
		return nil
	}
	value := f.Value()
	if strings.EqualFold(name, arcResultsName) {
		value, _, _ = strings.Cut(value, ";") // the rest is not a tag list
	}
	tags, err := parseTags(value)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	i, err := strconv.Atoi(tags["i"])
	if err != nil || i < 1 || i > maxARCSets {
		return fmt.Errorf("%s has an invalid instance number %q", name, tags["i"])
	}
	c.maxInstance = max(c.maxInstance, i)
	s := found[i]
	if s == nil {
		s = &arcSet{}
		found[i] = s
	}
	field := &s.seal
	into := &s.sealTags
	switch {
	case strings.EqualFold(name, arcMessageSignatureName):
		field = &s.message
		into = &s.messageTags
	case strings.EqualFold(name, arcResultsName):
		field = &s.results
		into = &s.resultsTags
	}
	if *field != "" {
		return fmt.Errorf("the header %s appears twice with i=%d", name, i)
	}
	*field = f
	*into = tags
	return nil
}

// BodyCanonicalization returns the canonicalization of the body hash that Verify needs, or false if it needs no hash.
func (c *Chain) BodyCanonicalization() (Canonicalization, bool) {
	if c.structureErr != nil || len(c.sets) == 0 {
		return "", false
	}
	pair, ok := ParseCanonPair(c.sets[len(c.sets)-1].messageTags["c"])
	return pair.Body, ok
}

// TXTLookup returns the TXT records of a name. An error that wraps ErrNoRecord means that there are none. Any
// other error is temporary.
type TXTLookup func(ctx context.Context, name string) ([]string, error)

// ErrNoRecord is returned by a TXTLookup for a name without records.
var ErrNoRecord = errors.New("public key not found in DNS")

// temporaryError marks an error as a temporary lookup failure.
type temporaryError struct{ error }

func (t temporaryError) Unwrap() error { return t.error }

// SealerDomain returns the domain of the last seal, or "" if there are no sets. A passing chain shows only what this
// domain asserts; the caller decides whether to trust it.
func (c *Chain) SealerDomain() string {
	if len(c.sets) == 0 {
		return ""
	}
	return strings.ToLower(c.sets[len(c.sets)-1].sealTags["d"])
}

// CheckStructure returns the chain's status without verifying signatures. ChainPass means well formed, and reason
// explains a ChainFail.
func (c *Chain) CheckStructure() (s ChainStatus, reason error) {
	switch {
	case c.structureErr != nil:
		return ChainFail, c.structureErr
	case len(c.sets) == 0:
		return ChainNone, nil
	}
	return ChainPass, nil
}

// Verify validates the chain (RFC 8617, section 5.2), given the header and the body hash in the canonicalization that
// Body returns. reason explains a ChainFail. err is a temporary failure to look up a key.
func (c *Chain) Verify(ctx context.Context, h header.Header, bodyHash []byte, lookup TXTLookup, now time.Time) (s ChainStatus, reason, err error) {
	s, reason = c.CheckStructure()
	if s != ChainPass {
		return s, reason, nil
	}
	reason = c.verifySignatures(ctx, h, bodyHash, lookup, now)
	var t temporaryError
	switch {
	case errors.As(reason, &t):
		return ChainFail, nil, t.error
	case reason != nil:
		return ChainFail, reason, nil
	}
	return ChainPass, nil, nil
}

// verifySignatures verifies the newest message signature and then every seal, newest first.
func (c *Chain) verifySignatures(ctx context.Context, h header.Header, bodyHash []byte, lookup TXTLookup, now time.Time) error {
	last := &c.sets[len(c.sets)-1]
	if err := verifyARCMessageSignature(ctx, last, h, bodyHash, lookup, now); err != nil {
		return fmt.Errorf("cannot verify %s i=%d: %w", arcMessageSignatureName, len(c.sets), err)
	}
	for n := len(c.sets); n > 0; n-- {
		s := &c.sets[n-1]
		if s.sealTags["h"] != "" {
			return fmt.Errorf("%s i=%d must not have an h= tag", arcSealName, n) // section 4.1.3
		}
		hash := hashFields(c.sealedFields(n-1, s), stripSignatureValue(s.seal))
		if err := verifyARCSignature(ctx, s.sealTags, hash, lookup); err != nil {
			return fmt.Errorf("cannot verify %s i=%d: %w", arcSealName, n, err)
		}
	}
	return nil
}

// sealedFields returns the fields that the seal of s covers, in signing order: the first n sets, then s
// without its seal (RFC 8617, section 5.1.1).
func (c *Chain) sealedFields(n int, s *arcSet) []header.Field {
	var fields []header.Field
	for i := range n {
		fields = append(fields, c.sets[i].results, c.sets[i].message, c.sets[i].seal)
	}
	return append(fields, s.results, s.message)
}

// verifyARCMessageSignature verifies the ARC-Message-Signature of s. It rejects signatures with l=, because a partly signed
// body is not protected.
func verifyARCMessageSignature(ctx context.Context, s *arcSet, h header.Header, bodyHash []byte, lookup TXTLookup, now time.Time) error {
	tags := s.messageTags
	c, present := tags["c"]
	form, ok := ParseCanonPair(c)
	fields, named := tags["h"]
	names := strings.Split(fields, ":")
	if !ok || (present && c == "") || !named || slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, arcSealName) }) {
		return errors.New("invalid canonicalization (c=) or list of signed headers (h=)") // section 4.1.2
	}
	if _, part := tags["l"]; part {
		return errors.New("signature covers only part of the body")
	}
	if x, ok := tags["x"]; ok {
		if end, err := strconv.ParseInt(x, 10, 64); err != nil || now.Unix() > end {
			return errors.New("signature has expired")
		}
	}
	if tags["bh"] != base64.StdEncoding.EncodeToString(bodyHash) {
		return errors.New("the body has changed since it was signed")
	}
	err := verifyARCSignature(ctx, tags, hashHeader(h, names, form.Header, stripSignatureValue(s.message)), lookup)
	if !present && errors.Is(err, ErrBadSignature) {
		// A signer that omits c= may mean relaxed, as for the seal.
		return verifyARCSignature(ctx, tags, hashHeader(h, names, Relaxed, stripSignatureValue(s.message)), lookup)
	}
	return err
}

// verifyARCSignature verifies the b= tag over hash, using the DNS key that d= and s= name.
func verifyARCSignature(ctx context.Context, tags map[string]string, hash []byte, lookup TXTLookup) error {
	if !isValidDomain(strings.ToLower(tags["d"])) || !isValidDomain(strings.ToLower(tags["s"])) {
		return errors.New("invalid signing domain (d=) or selector (s=)")
	}
	if t, ok := tags["t"]; ok {
		if _, err := strconv.ParseUint(t, 10, 64); err != nil {
			return errors.New("invalid timestamp (t=)")
		}
	}
	records, err := lookup(ctx, RecordName(tags["s"], tags["d"]))
	if errors.Is(err, ErrNoRecord) {
		return err
	}
	if err != nil {
		return temporaryError{err}
	}
	err = ErrNoRecord
	for _, record := range records {
		var key *PublicKey
		key, err = ParseRecord(record)
		if err == nil {
			return key.Verify(tags["a"], hash, tags["b"])
		}
	}
	return err
}
