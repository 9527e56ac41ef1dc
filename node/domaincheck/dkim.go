package domaincheck

import (
	"context"
	"maps"
	"slices"

	"quorumta/admin/api"
	"quorumta/delivery/outgoing"
	"quorumta/dns"
	"quorumta/internal/lazyregexp"
	"quorumta/security/dkim"
)

// publishedKey is a key's record and the name at which it must be published.
type publishedKey struct{ name, record string }

// publishedKeyFor returns the record that a key needs.
func publishedKeyFor(k outgoing.SigningKey) publishedKey {
	return publishedKey{dkim.RecordName(k.Selector, k.Domain), k.Record}
}

// selectorUse describes the keys that sign under one selector.
type selectorUse struct {
	// nodes maps the record of each key to the nodes that have that key.
	nodes map[string][]string
	// active is set if a rule signs without waiting for the key to be published.
	active bool
}

// checkDKIM checks that each of our keys is published.
func (c *checker) checkDKIM(ctx context.Context) {
	uses := map[string]*selectorUse{}
	for node, f := range c.flows() {
		if len(f.Keys) == 0 && !f.Bounce && !f.Uncertain {
			c.staticFindings = append(c.staticFindings,
				warningFinding(checkDKIM, "Mail from %s is not signed, so it fails DMARC when it is forwarded.", f.Author).forNodes(node).
					withAdvice("Run quorumta dkim create "+f.Author+", unless a smarthost signs the mail."))
		}
		for _, k := range f.Keys {
			name := publishedKeyFor(k).name
			if uses[name] == nil {
				uses[name] = &selectorUse{nodes: map[string][]string{}}
			}
			use := uses[name]
			use.nodes[k.Record] = appendNew(use.nodes[k.Record], node)
			use.active = use.active || !k.Staged
		}
	}
	for name, use := range uses {
		c.startTask(func() { c.checkSelector(ctx, name, use) })
	}
}

// checkSelector checks the records at one DKIM name. It adds a finding for each of our keys, and stores its result in
// c.keys.
func (c *checker) checkSelector(ctx context.Context, name string, use *selectorUse) {
	records, origin, ok := c.lookUpTXT(ctx, checkDKIM, name, func(string) bool { return true })
	if !ok {
		return
	}
	wildcard, _ := c.wildcardFor(ctx, name) // lookUpTXT has reported any error
	for _, ourRecord := range slices.Sorted(maps.Keys(use.nodes)) {
		wrong := slices.DeleteFunc(slices.Clone(records), func(r dns.Record) bool { return dkim.CompareRecords(r.Value, ourRecord) == nil })
		var f finding
		switch {
		case len(records) > 0 && len(wrong) == 0:
			f = passedFinding(checkDKIM, "%s has our key.", name)
		case len(use.nodes) > 1:
			f = errorFinding(checkDKIM, "The nodes have different keys for %s, and this one is not the published key.", name).forNodes(use.nodes[ourRecord]...).
				withAdvice("Install the same key on all nodes. Keep the one that is published, if any is.")
		case slices.ContainsFunc(wrong, isUsableKey) && !wildcard.isCovered():
			f = errorFinding(checkDKIM, "%s has a different key, with which another server may sign.", name).
				withAdvice("Give the nodes a new selector with quorumta dkim create. If that key is out of use, remove its record instead and repeat the check.")
		case len(wrong) < len(records) && !wildcard.isCovered():
			f = errorFinding(checkDKIM, "%s has other records besides our key, and receivers may pick any of them.", name).withReplacement(keyRecords(wrong))
		default:
			f = unpublishedKeyFinding(name, keyRecords(wrong), dns.NewRecord(origin.Name, "TXT", ourRecord))
		}
		c.mu.Lock()
		c.keys[publishedKey{name, ourRecord}] = f.Result
		c.mu.Unlock()
		if !use.active && f.Result == api.DomainError {
			f.Text += " The key is staged, and signs nothing until this is corrected."
			f.Result = api.DomainWarning
		}
		c.add(f.withCNAMENote(name, origin))
	}
}

// unpublishedKeyFinding returns the finding for a name that has the records in wrong instead of ours.
func unpublishedKeyFinding(name string, wrong []dns.Record, ours dns.Record) finding {
	if len(wrong) == 0 {
		return errorFinding(checkDKIM, "Our key is not published at %s.", name).withReplacement(nil, ours)
	}
	return errorFinding(checkDKIM, "%s does not have our key: %v.", name, dkim.CompareRecords(wrong[0].Value, ours.Value)).withReplacement(wrong, ours)
}

// keyTag matches a tag that marks a DKIM key record, valid or not (RFC 6376, section 3.6.1).
var keyTag = lazyregexp.New(`(?i)^[\s"]*(v\s*=\s*DKIM|[hkpst]\s*=)`)

// keyRecords returns those of the records that are meant as DKIM keys.
func keyRecords(records []dns.Record) []dns.Record {
	return slices.DeleteFunc(slices.Clone(records), func(r dns.Record) bool { return !keyTag.MatchString(r.Value) })
}

// isUsableKey reports whether signatures can be verified with a record.
func isUsableKey(r dns.Record) bool {
	_, err := dkim.ParseRecord(r.Value)
	return err == nil
}

// checkStaged reports mail that is unsigned because all its keys are staged and none is published.
func (c *checker) checkStaged() {
	for node, f := range c.flows() {
		maySign := func(k outgoing.SigningKey) bool { return !k.Staged || c.keys[publishedKeyFor(k)] != api.DomainError }
		if !f.Bounce && len(f.Keys) > 0 && !slices.ContainsFunc(f.Keys, maySign) {
			c.add(errorFinding(checkDKIM, "Mail from %s is sent unsigned until one of its staged keys is published.", f.Author).forNodes(node).
				withAdvice("If public DNS has the key but the node's resolvers see an internal zone, set domain_check.servers."))
		}
	}
}
