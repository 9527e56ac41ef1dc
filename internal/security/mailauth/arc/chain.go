package arc

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/security/mailauth/canon"
	"quorumta/internal/security/mailauth/dkim"
	"quorumta/mail/header"
)

// Status is the chain validation status, the value of cv= (RFC 8617, section 4.4).
type Status string

// Chain validation statuses.
const (
	None Status = "none"
	Pass Status = "pass"
	Fail Status = "fail"
)

// maxSets is the maximum length of a chain (RFC 8617, section 4.2.1).
const maxSets = 50

// The three header fields of an ARC set.
const (
	sealName    = "ARC-Seal"
	messageName = "ARC-Message-Signature"
	resultsName = "ARC-Authentication-Results"
)

// set holds the header fields of one ARC instance.
type set struct {
	results, message, seal             header.Field
	resultsTags, messageTags, sealTags map[string]string
}

// Chain holds the ARC sets of a message.
type Chain struct {
	sets []set
	// highest is the highest instance number seen, even in an incomplete set.
	highest int
	// broken is the structural error in the chain, if any.
	broken error
}

// Read extracts the ARC chain from a header and checks its structure (RFC 8617, section 5.2, steps 1 to 3).
func Read(h header.Header) Chain {
	var c Chain
	found := map[int]*set{}
	for _, f := range h {
		if err := c.addField(f, found); err != nil {
			c.broken = err
		}
	}
	if c.broken != nil {
		return c
	}
	for i := 1; i <= c.highest; i++ {
		s := found[i]
		if s == nil || s.results == "" || s.message == "" || s.seal == "" {
			c.broken = fmt.Errorf("ARC set i=%d is incomplete: one of its three headers is missing", i)
			return c
		}
		want := Pass
		if i == 1 {
			want = None
		}
		cv := Status(s.sealTags["cv"])
		if cv == Fail && i == c.highest {
			c.broken = errFailed
		} else if cv != want {
			c.broken = fmt.Errorf("ARC-Seal i=%d has chain status cv=%s instead of cv=%s", i, cv, want)
		}
		c.sets = append(c.sets, *s)
	}
	return c
}

// errFailed means that an earlier relay has already sealed the chain as failed.
var errFailed = errors.New("an earlier relay marked the ARC chain as failed (cv=fail)")

// addField parses an ARC header field into its set in found. It ignores other fields.
func (c *Chain) addField(f header.Field, found map[int]*set) error {
	name := f.Name()
	if !slices.ContainsFunc([]string{sealName, messageName, resultsName}, func(n string) bool { return strings.EqualFold(n, name) }) {
		return nil
	}
	value := f.Value()
	if strings.EqualFold(name, resultsName) {
		value, _, _ = strings.Cut(value, ";") // the rest is not a tag list
	}
	tags, err := dkim.ParseTags(value)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	i, err := strconv.Atoi(tags["i"])
	if err != nil || i < 1 || i > maxSets {
		return fmt.Errorf("%s has an invalid instance number %q", name, tags["i"])
	}
	c.highest = max(c.highest, i)
	s := found[i]
	if s == nil {
		s = &set{}
		found[i] = s
	}
	field, into := &s.seal, &s.sealTags
	switch {
	case strings.EqualFold(name, messageName):
		field, into = &s.message, &s.messageTags
	case strings.EqualFold(name, resultsName):
		field, into = &s.results, &s.resultsTags
	}
	if *field != "" {
		return fmt.Errorf("the header %s appears twice with i=%d", name, i)
	}
	*field, *into = f, tags
	return nil
}

// Body returns the canonicalization of the body hash that Verify needs, or false if it needs no hash.
func (c *Chain) Body() (canon.Form, bool) {
	if c.broken != nil || len(c.sets) == 0 {
		return "", false
	}
	pair, ok := canon.ParsePair(c.sets[len(c.sets)-1].messageTags["c"])
	return pair.Body, ok
}

// Lookup returns the TXT records of a name. An error that wraps ErrNoRecord means that there are none. Any
// other error is temporary.
type Lookup func(ctx context.Context, name string) ([]string, error)

// ErrNoRecord is returned by a Lookup for a name without records.
var ErrNoRecord = errors.New("public key not found in DNS")

// temporary marks an error as a temporary lookup failure.
type temporary struct{ error }

func (t temporary) Unwrap() error { return t.error }

// Sealer returns the domain of the last seal, or "" if there are no sets. A passing chain shows only what this
// domain asserts; the caller decides whether to trust it.
func (c *Chain) Sealer() string {
	if len(c.sets) == 0 {
		return ""
	}
	return strings.ToLower(c.sets[len(c.sets)-1].sealTags["d"])
}

// CheckStructure returns the chain's status without verifying signatures. Pass means well formed, and why
// explains a Fail.
func (c *Chain) CheckStructure() (s Status, reason error) {
	switch {
	case c.broken != nil:
		return Fail, c.broken
	case len(c.sets) == 0:
		return None, nil
	}
	return Pass, nil
}

// Verify validates the chain (RFC 8617, section 5.2), given the header and the body hash in the
// canonicalization that Body returns. why explains a Fail. err is a temporary failure to look up a key.
func (c *Chain) Verify(ctx context.Context, h header.Header, bodyHash []byte, lookup Lookup, now time.Time) (s Status, reason, err error) {
	if s, reason = c.CheckStructure(); s != Pass {
		return s, reason, nil
	}
	reason = c.verifySignatures(ctx, h, bodyHash, lookup, now)
	var t temporary
	switch {
	case errors.As(reason, &t):
		return Fail, nil, t.error
	case reason != nil:
		return Fail, reason, nil
	}
	return Pass, nil, nil
}

// verifySignatures verifies the newest message signature and then every seal, newest first.
func (c *Chain) verifySignatures(ctx context.Context, h header.Header, bodyHash []byte, lookup Lookup, now time.Time) error {
	last := &c.sets[len(c.sets)-1]
	if err := checkMessage(ctx, last, h, bodyHash, lookup, now); err != nil {
		return fmt.Errorf("cannot verify %s i=%d: %w", messageName, len(c.sets), err)
	}
	for n := len(c.sets); n > 0; n-- {
		s := &c.sets[n-1]
		if s.sealTags["h"] != "" {
			return fmt.Errorf("%s i=%d must not have an h= tag", sealName, n) // section 4.1.3
		}
		hash := dkim.HashFields(c.sealedFields(n-1, s), dkim.StripSignatureValue(s.seal))
		if err := verifySignature(ctx, s.sealTags, hash, lookup); err != nil {
			return fmt.Errorf("cannot verify %s i=%d: %w", sealName, n, err)
		}
	}
	return nil
}

// sealedFields returns the fields that the seal of s covers, in signing order: the first n sets, then s
// without its seal (RFC 8617, section 5.1.1).
func (c *Chain) sealedFields(n int, s *set) []header.Field {
	var fields []header.Field
	for i := range n {
		fields = append(fields, c.sets[i].results, c.sets[i].message, c.sets[i].seal)
	}
	return append(fields, s.results, s.message)
}

// checkMessage verifies the ARC-Message-Signature of s. It rejects signatures with l=, because a partly signed
// body is not protected.
func checkMessage(ctx context.Context, s *set, h header.Header, bodyHash []byte, lookup Lookup, now time.Time) error {
	tags := s.messageTags
	c, present := tags["c"]
	form, ok := canon.ParsePair(c)
	fields, named := tags["h"]
	names := strings.Split(fields, ":")
	if !ok || present && c == "" || !named || slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, sealName) }) {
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
	err := verifySignature(ctx, tags, dkim.Hash(h, names, form.Header, dkim.StripSignatureValue(s.message)), lookup)
	if !present && errors.Is(err, dkim.ErrBadSignature) {
		// A signer that omits c= may mean relaxed, as for the seal.
		return verifySignature(ctx, tags, dkim.Hash(h, names, canon.Relaxed, dkim.StripSignatureValue(s.message)), lookup)
	}
	return err
}

// verifySignature verifies the b= tag over hash, using the DNS key that d= and s= name.
func verifySignature(ctx context.Context, tags map[string]string, hash []byte, lookup Lookup) error {
	if !dkim.IsDomain(strings.ToLower(tags["d"])) || !dkim.IsDomain(strings.ToLower(tags["s"])) {
		return errors.New("invalid signing domain (d=) or selector (s=)")
	}
	if t, ok := tags["t"]; ok {
		if _, err := strconv.ParseUint(t, 10, 64); err != nil {
			return errors.New("invalid timestamp (t=)")
		}
	}
	records, err := lookup(ctx, dkim.RecordName(tags["s"], tags["d"]))
	if errors.Is(err, ErrNoRecord) {
		return err
	}
	if err != nil {
		return temporary{err}
	}
	err = ErrNoRecord
	for _, record := range records {
		var key *dkim.PublicKey
		if key, err = dkim.ParseRecord(record); err == nil {
			return key.Verify(tags["a"], hash, tags["b"])
		}
	}
	return err
}
