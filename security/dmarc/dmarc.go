package dmarc

import (
	"context"
	"errors"
	"slices"
	"strings"

	"quorumta/dns"
)

// Identity is a domain that SPF or DKIM authenticated, or could not check.
type Identity struct {
	// Domain is in ASCII and lower case.
	Domain string
	SPF    bool
	// Unknown is set if the check failed temporarily.
	Unknown bool
}

// Result is the outcome of a DMARC check.
type Result uint8

// Results, from best to worst.
const (
	Pass Result = 1
	// None means that the domain has no valid policy.
	None Result = 2
	// Unknown means that a DNS lookup failed temporarily.
	Unknown Result = 3
	Fail    Result = 4
)

// Finding is the DMARC result and policy for one author domain.
type Finding struct {
	Result Result
	// Policy is the domain's policy for failing mail, or "" if it has none.
	Policy Policy
	// Reason explains why the message did not pass.
	Reason string
}

// Check looks up the DMARC policy of the author domain and tests whether any of the identities aligns with it.
// It queries at most eight names for a DMARC record per domain.
func Check(ctx context.Context, resolver dns.ClientResolver, author string, identities []Identity) Finding {
	t := &tree{ctx: ctx, resolver: resolver, cache: map[string]node{}}
	author = strings.ToLower(strings.TrimSuffix(author, "."))
	r, policy, err := t.findPolicy(author)
	switch {
	case err != nil:
		return Finding{Result: Unknown, Reason: dns.FailureReason(err)}
	case r == nil:
		return Finding{Result: None, Reason: author + " publishes no policy"}
	case r.invalid:
		return Finding{Result: None, Reason: "the policy of " + author + " is invalid"}
	}
	f := Finding{Result: Fail, Policy: policy, Reason: "no aligned SPF or DKIM pass for " + author}
	for _, id := range identities {
		aligned, err := t.aligned(author, id, r)
		if err == nil && !aligned {
			continue
		}
		if err == nil && !id.Unknown {
			return Finding{Result: Pass, Policy: policy}
		}
		f.Result = Unknown
		f.Reason = "temporary failure while checking " + id.Domain
	}
	return f
}

// tree performs DNS tree walks for one check and caches the records found.
type tree struct {
	ctx      context.Context
	resolver dns.ClientResolver
	cache    map[string]node
}

// node is a domain name and its DMARC record, if it has one.
type node struct {
	name   string
	record *record
}

// lookupRecord returns the node for name. Multiple DMARC records count as none.
func (t *tree) lookupRecord(name string) (node, error) {
	if n, ok := t.cache[name]; ok {
		return n, nil
	}
	texts, err := t.resolver.LookupTXT(t.ctx, "_dmarc."+name)
	if err != nil && !errors.Is(err, dns.ErrNotFound) && !errors.Is(err, dns.ErrNoData) {
		return node{}, err
	}
	n := node{name: name}
	for _, text := range texts {
		r := parseRecord(text)
		if r != nil && n.record != nil {
			n.record = nil
			break
		}
		if r != nil {
			n.record = r
		}
	}
	t.cache[name] = n
	return n, nil
}

// maxLabels limits the tree walk: longer names are shortened in one step (section 4.10).
const maxLabels = 8

// parentName returns the next name in the tree walk, or "" after the top-level domain.
func parentName(name string) string {
	labels := strings.Split(name, ".")
	return strings.Join(labels[max(1, len(labels)-maxLabels+1):], ".")
}

// walk returns the DMARC records from name up to the top-level domain, stopping at one with psd=y or psd=n
// (section 4.10).
func (t *tree) walk(name string) ([]node, error) {
	var found []node
	for ; name != ""; name = parentName(name) {
		n, err := t.lookupRecord(name)
		if err != nil {
			return nil, err
		}
		if n.record == nil {
			continue
		}
		found = append(found, n)
		if n.record.psd == "y" || n.record.psd == "n" {
			break
		}
	}
	return found, nil
}

// organizationalDomain returns the organizational domain of name, given the result of its tree walk (section
// 4.10.2).
func organizationalDomain(name string, found []node) string {
	if len(found) == 0 {
		return name
	}
	last := found[len(found)-1]
	if last.record.psd != "y" || last.name == name {
		return last.name
	}
	below := strings.Split(strings.TrimSuffix(name, "."+last.name), ".")
	return below[len(below)-1] + "." + last.name
}

// findPolicy returns the record and policy that apply to the author domain, or a nil record. It uses the
// domain's own record, else that of its organizational domain, else that of its public suffix (section
// 4.10.1).
func (t *tree) findPolicy(author string) (*record, Policy, error) {
	own, err := t.lookupRecord(author)
	if err != nil {
		return nil, "", err
	}
	if own.record != nil {
		return own.record, own.record.effectivePolicy(false, true), nil
	}
	found, err := t.walk(author)
	if err != nil || len(found) == 0 {
		return nil, "", err
	}
	r := found[len(found)-1].record
	org := organizationalDomain(author, found)
	if i := slices.IndexFunc(found, func(n node) bool { return n.name == org }); i >= 0 {
		r = found[i].record
	}
	exists := true
	if r.np != "" {
		exists, err = t.exists(author)
		if err != nil {
			return nil, "", err
		}
	}
	return r, r.effectivePolicy(true, exists), nil
}

// exists reports whether name exists in DNS, with records of any type (section 3.2.13).
func (t *tree) exists(name string) (bool, error) {
	_, err := t.resolver.LookupAddrs(t.ctx, name, false)
	switch {
	case errors.Is(err, dns.ErrNotFound):
		return false, nil
	case errors.Is(err, dns.ErrNoData):
		return true, nil
	}
	return true, err
}

// aligned reports whether id is aligned with the author domain under the record r (section 4.10.2).
func (t *tree) aligned(author string, id Identity, r *record) (bool, error) {
	domain := strings.ToLower(strings.TrimSuffix(id.Domain, "."))
	switch {
	case domain == author:
		return true, nil
	case domain == "", id.SPF && r.strictSPF, !id.SPF && r.strictDKIM:
		return false, nil
	case !strings.HasSuffix(domain, author[strings.LastIndexByte(author, '.')+1:]):
		return false, nil // different top-level domain, so no lookup is needed
	}
	found, err := t.walk(author)
	if err != nil {
		return false, err
	}
	org := organizationalDomain(author, found)
	if domain != org && !strings.HasSuffix(domain, "."+org) {
		return false, nil
	}
	found, err = t.walk(domain)
	if err != nil {
		return false, err
	}
	return organizationalDomain(domain, found) == org, nil
}
