package dmarc

import (
	"context"
	"slices"
	"strings"

	"quorumta/dns"
)

// MonitoringRecord is a record that changes nothing about the treatment of a domain's mail.
const MonitoringRecord = "v=DMARC1; p=none"

// IsRecord reports whether a TXT record is a DMARC record, valid or not.
func IsRecord(text string) bool { return parseRecord(text) != nil }

// Amend returns the single valid record that should replace a domain's DMARC records, of which there must be at
// least one. Of several it keeps the mildest, and an invalid policy becomes none: receivers enforce nothing while
// the records are wrong, so a strict policy might reject mail that arrives today.
func Amend(records []string) string {
	var valid []string
	for _, text := range records {
		for _, tag := range []string{"p", "sp", "np"} {
			if value, ok := tagValue(text, tag); (ok || tag == "p") && !Policy(strings.ToLower(value)).valid() {
				text = WithTag(text, tag, string(PolicyNone))
				text = WithTag(text, "p", string(PolicyNone))
			}
		}
		valid = append(valid, text)
	}
	strictness := func(text string) int {
		return slices.Index([]Policy{PolicyNone, Quarantine, Reject}, parseRecord(text).effectivePolicy(false, true))
	}
	slices.Sort(valid)
	mildest := slices.MinFunc(valid, func(a, b string) int { return strictness(a) - strictness(b) })
	for _, text := range valid {
		if address, ok := tagValue(text, "rua"); ok {
			if _, has := tagValue(mildest, "rua"); !has {
				mildest = WithTag(mildest, "rua", address)
			}
		}
	}
	return mildest
}

// WithoutEnforcement returns a record with each of its policies set to none.
func WithoutEnforcement(text string) string {
	for _, tag := range []string{"p", "sp", "np"} {
		if _, ok := tagValue(text, tag); ok {
			text = WithTag(text, tag, string(PolicyNone))
		}
	}
	return text
}

// tagValue returns the value of the first tag with the given name.
func tagValue(text, name string) (string, bool) {
	for tag := range strings.SplitSeq(text, ";") {
		if key, value, _ := strings.Cut(tag, "="); strings.EqualFold(trimWSP(key), name) {
			return trimWSP(value), true
		}
	}
	return "", false
}

// WithTag returns a DMARC record with one tag set. A new p= tag follows the version, as RFC 7489 requires.
func WithTag(text, name, value string) string {
	var tags []string
	found := false
	for tag := range strings.SplitSeq(text, ";") {
		if key, _, _ := strings.Cut(tag, "="); strings.EqualFold(trimWSP(key), name) {
			tag = name + "=" + value
			found = true
		}
		tag = trimWSP(tag)
		if tag != "" {
			tags = append(tags, tag)
		}
	}
	if !found {
		if name == "p" {
			tags = slices.Insert(tags, 1, name+"="+value)
		} else {
			tags = append(tags, name+"="+value)
		}
	}
	return strings.Join(tags, "; ")
}

// StrictTag returns the tag, adkim or aspf, that keeps the first otherwise aligned identity from aligning with the
// author domain, and the domain whose record has the tag. It returns "" if there is none or a lookup fails.
func StrictTag(ctx context.Context, resolver dns.ClientResolver, author string, identities []Identity) (tag, owner string) {
	t := &tree{ctx: ctx, resolver: resolver, cache: map[string]node{}}
	r, _, err := t.findPolicy(author)
	if err != nil || r == nil {
		return "", ""
	}
	for name, n := range t.cache {
		if n.record == r {
			owner = name
		}
	}
	for _, id := range identities {
		relaxed, _ := t.aligned(author, id, &record{})
		switch {
		case relaxed && id.SPF && r.strictSPF:
			return "aspf", owner
		case relaxed && !id.SPF && r.strictDKIM:
			return "adkim", owner
		}
	}
	return "", ""
}
