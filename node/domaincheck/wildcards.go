package domaincheck

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"quorumta/admin/api"
	"quorumta/dns"
)

// wildcardMatch is what a name gets from a wildcard. The zero value means that no wildcard covers the name.
type wildcardMatch struct {
	// alias is the target of a wildcard CNAME record. records are then those of the target.
	alias   string
	records []dns.Record
}

// isCovered reports whether a wildcard covers the name.
func (h wildcardMatch) isCovered() bool { return h.alias != "" || len(h.records) > 0 }

// copyTo returns the wildcard's own records under another name.
func (h wildcardMatch) copyTo(name string) []dns.Record {
	if h.alias != "" {
		return []dns.Record{dns.NewRecord(name, "CNAME", h.alias+".")}
	}
	return withOwnerName(h.records, name)
}

// withOwnerName returns copies of records under another name.
func withOwnerName(records []dns.Record, name string) (all []dns.Record) {
	for _, r := range records {
		if r.Type == "MX" { // name compression can give the host the letter case of the query
			r.Value = strings.ToLower(r.Value)
		}
		all = append(all, dns.NewRecord(name, r.Type, r.Value))
	}
	return all
}

// wildcardFor returns what name gets from a wildcard. The result is the same throughout the check.
func (c *checker) wildcardFor(ctx context.Context, name string) (wildcardMatch, error) {
	c.mu.Lock()
	find := c.wildcards[name]
	if find == nil {
		find = sync.OnceValues(func() (wildcardMatch, error) { return c.findWildcard(ctx, name) })
		c.wildcards[name] = find
	}
	c.mu.Unlock()
	return find()
}

// findWildcard looks up the alias and records that name gets from a DNS wildcard. The result is empty if no
// wildcard covers the name.
func (c *checker) findWildcard(ctx context.Context, name string) (h wildcardMatch, err error) {
	// describe returns the records of a name as comparable text, and saves the target of a CNAME in h.
	describe := func(other string) (string, error) {
		alias, err := c.resolver.LookupCNAME(ctx, other)
		switch {
		case err == nil:
			h.alias = alias.Name
			return "CNAME " + alias.Name, nil
		case isLookupFailure(err):
			return "", err
		case errors.Is(err, dns.ErrNotFound):
			return "", nil
		}
		records, err := c.lookUpAll(ctx, other)
		return strings.Join(slices.Sorted(slices.Values(recordValues(records))), "\n"), err
	}
	covered, err := dns.IsFromWildcard(name, describe)
	if !covered {
		return wildcardMatch{}, err
	}
	h.records, err = c.lookUpAll(ctx, name)
	return h, err
}

// lookUpAll returns the records that mail servers and browsers can find under name.
func (c *checker) lookUpAll(ctx context.Context, name string) (all []dns.Record, err error) {
	for _, kind := range []string{"A", "AAAA", "MX", "TXT", "TLSA", "CAA"} {
		records, _, err := c.resolver.LookupRecords(ctx, name, kind)
		if isLookupFailure(err) {
			return nil, err
		}
		all = append(all, withOwnerName(records, name)...)
	}
	return all, nil
}

// lookUp is like LookupRecords, but attributes records that come from a wildcard to name itself. A correction is
// then proposed for that name, and never for the wildcard or its target, on which other names depend.
func (c *checker) lookUp(ctx context.Context, name, kind string) ([]dns.Record, dns.Origin, error) {
	records, origin, err := c.resolver.LookupRecords(ctx, name, kind)
	if isLookupFailure(err) {
		return nil, origin, err
	}
	h, probeErr := c.wildcardFor(ctx, name)
	if probeErr != nil {
		return nil, origin, probeErr
	}
	if h.isCovered() {
		origin.Name = name
		records = withOwnerName(records, name)
	}
	return records, origin, err
}

// preserveWildcardRecords completes the findings for names that a wildcard covers. A wildcard stops applying to a name
// once there is any record at or below it, so what the name still needs must be copied.
func (c *checker) preserveWildcardRecords(ctx context.Context) error {
	var added, removed []api.DNSRecord
	for _, f := range c.findings {
		added = append(added, f.Add...)
		removed = append(removed, f.Remove...)
	}
	for i, f := range c.findings {
		var copies, existing []dns.Record
		for _, r := range f.Add {
			for name := r.Name; ; name = parentOf(name) {
				h, err := c.wildcardFor(ctx, name)
				if err != nil {
					return err
				}
				if !h.isCovered() {
					break
				}
				copies = append(copies, h.recordsToPreserve(name, added, removed)...)
			}
		}
		for _, r := range f.Remove {
			h, err := c.wildcardFor(ctx, r.Name)
			if err != nil {
				return err
			}
			if !h.isCovered() {
				existing = append(existing, dns.Record(r))
			}
		}
		f.Remove = nil
		if len(copies) > 0 {
			f = f.withAdvice("A new name hides the zone's wildcard, so the report also copies the records that come from it. Add them together, and keep the copies up to date.")
		}
		c.findings[i] = f.withReplacement(existing, copies...)
	}
	return nil
}

// recordsToPreserve returns the records that must be added to keep the wildcard's effect, because it stops covering
// name and its subdomains once name exists. added and removed are all changes that the report proposes.
func (h wildcardMatch) recordsToPreserve(name string, added, removed []api.DNSRecord) []dns.Record {
	addedTypes := map[string]bool{}
	for _, r := range added {
		if r.Name == name {
			addedTypes[r.Type] = true
		}
	}
	kept := slices.DeleteFunc(slices.Clone(h.records), func(r dns.Record) bool { return slices.Contains(removed, api.DNSRecord(r)) })
	switch {
	case strings.HasPrefix(name, "_domainkey.") && slices.ContainsFunc(kept, isUsableKey):
		return h.copyTo("*." + name)
	case strings.Contains("."+name, "._"): // such a name serves only one purpose (RFC 8552)
		return slices.DeleteFunc(kept, func(r dns.Record) bool { return r.Type != "TLSA" || !addedTypes["TLSA"] })
	case addedTypes["A"] || addedTypes["AAAA"]: // it becomes a node's own name
		return slices.DeleteFunc(kept, func(r dns.Record) bool { return r.Type == "A" || r.Type == "AAAA" })
	case len(addedTypes) == 0:
		kept = h.copyTo(name)
	}
	return append(kept, h.copyTo("*."+name)...)
}

// parentOf returns name without its first label.
func parentOf(name string) string {
	_, parent, _ := strings.Cut(name, ".")
	return parent
}
