package domaincheck

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/dns"
	"quorumta/security/dmarc"
)

// checkDMARC checks that each author domain has a policy, and that mail and bounces pass it from every source. The
// SPF and DKIM checks must have finished.
func (c *checker) checkDMARC(ctx context.Context) {
	hasPolicy := map[string]bool{c.domain: c.checkPolicy(ctx, c.domain)}
	strict := map[string][]string{} // the tags that prevent alignment, by the domain that has the record
	for node, f := range c.flows() {
		if _, checked := hasPolicy[f.Author]; !checked {
			// A name below the domain is covered by the record that is proposed for the domain.
			hasPolicy[f.Author] = (hasPolicy[c.domain] || !isWithin(f.Author, c.domain)) && c.checkPolicy(ctx, f.Author)
		}
		for _, s := range f.Sources {
			// Only the node that has a pool address sends bounces from it under its own name.
			if hasPolicy[f.Author] && !(f.Sender == "" && s.Pool != "" && s.Helo == "") {
				c.add(c.checkAlignment(ctx, f, s, strict).forNodes(node))
			}
		}
	}
	for _, owner := range slices.Sorted(maps.Keys(strict)) {
		records, origin, _ := c.lookUpTXT(ctx, checkDMARC, "_dmarc."+owner, dmarc.IsRecord)
		if len(records) != 1 {
			continue
		}
		text := records[0].Value
		for _, tag := range strict[owner] {
			text = dmarc.WithTag(text, tag, "r")
		}
		c.add(warningFinding(checkDMARC, "The policy of %s requires strict alignment, which our mail does not have.", owner).
			withAdvice("Sign with exactly the domain of the From address, or allow related domains:").
			withReplacement(records, dns.NewRecord(origin.Name, "TXT", text)).withCNAMENote("_dmarc."+owner, origin))
	}
}

// checkPolicy checks the DMARC record of an author domain, and reports whether a policy applies to it.
func (c *checker) checkPolicy(ctx context.Context, author string) bool {
	const advice = "Bounces come from the first signed domain among the host name, the domains above it, and the domain of postmaster."
	if author != c.domain && !isPublicName(author) {
		c.add(warningFinding(checkDMARC, "Some mail comes from %s, which is not a public domain.", author).withAdvice(advice))
		return false
	}
	name := "_dmarc." + author
	records, origin, ok := c.lookUpTXT(ctx, checkDMARC, name, dmarc.IsRecord)
	if !ok {
		return false
	}
	if len(records) > 0 {
		amended := dmarc.Amend(recordValues(records))
		if len(records) == 1 && amended == records[0].Value {
			return true
		}
		f := errorFinding(checkDMARC, "The DMARC record of %s has a missing or invalid policy, so receivers enforce none.", author)
		if len(records) > 1 {
			f = errorFinding(checkDMARC, "%s has %d DMARC records, so receivers ignore them all.", author, len(records))
		}
		c.add(f.withReplacement(records, dns.NewRecord(origin.Name, "TXT", dmarc.WithoutEnforcement(amended))).
			withAdvice("Tighten the policy once all your mail passes.").
			withCNAMENote(name, origin))
		return false
	}
	inherited := dmarc.Check(ctx, c.resolver.ForClients(), author, nil)
	switch {
	case inherited.Policy != "":
		return true
	case inherited.Result == dmarc.Unknown && strings.Count(author, ".") > 1: // a record here could weaken the parent's
		c.add(temporaryFinding(checkDMARC, "%s has no DMARC record of its own, and the lookup for a domain above it failed: %s.", author, inherited.Reason))
	case author != c.domain:
		c.add(warningFinding(checkDMARC, "Some mail comes from %s, which has no DMARC policy.", author).withAdvice(advice))
	default:
		c.add(warningFinding(checkDMARC, "%s has no DMARC record, which large mailbox providers require of bulk senders.", author).
			withReplacement(nil, dns.NewRecord(origin.Name, "TXT", dmarc.MonitoringRecord)).withCNAMENote(name, origin))
	}
	return false
}

// identities returns the domains that authenticate a flow from one source: as DNS is now, and as it would be with
// correct SPF and DKIM records.
func (c *checker) identities(f *flow, s source) (actual, intended []dmarc.Identity) {
	add := func(id dmarc.Identity, result api.DomainResult) {
		intended = append(intended, id)
		if result != api.DomainError {
			id.Unknown = result != api.DomainOK
			actual = append(actual, id)
		}
	}
	for _, k := range f.Keys {
		add(dmarc.Identity{Domain: k.Domain}, c.keys[publishedKeyFor(k)])
	}
	if name := cmp.Or(f.Sender, s.Helo); name != "" {
		add(dmarc.Identity{Domain: name, SPF: true}, c.spf[spfQuery{name, s.Helo, s.Addr}])
	}
	return actual, intended
}

// checkAlignment returns the DMARC result of a flow from one source. If strict alignment causes a failure, it adds the
// responsible tag to strictTags, under the owner of the DMARC record.
func (c *checker) checkAlignment(ctx context.Context, f *flow, s source, strictTags map[string][]string) finding {
	subject := "mail from " + f.Author
	if f.Bounce {
		subject = "bounces from " + f.Author
	}
	resolver := c.resolver.ForClients()
	actual, intended := c.identities(f, s)
	found := dmarc.Check(ctx, resolver, f.Author, actual)
	isSourceUnknown := !s.Addr.IsValid() || (f.Sender == "" && s.Helo == "")
	switch {
	case found.Result == dmarc.Pass:
		return passedFinding(checkDMARC, "DMARC passes for %s.", subject)
	case found.Result != dmarc.Fail && !isSourceUnknown:
		return temporaryFinding(checkDMARC, "The DMARC result for %s is unknown because a lookup failed.", subject)
	case found.Result != dmarc.Fail, f.Uncertain, s.Smarthost && !f.Bounce, isSourceUnknown && !s.Smarthost && f.Sender == "" && s.Helo == "":
		// A failure is not conclusive if the mail may get another sender or signature, or its SPF identity is unknown.
		return unknownFinding(checkDMARC, "The DMARC result for %s is unknown: no aligned signature of ours was verified, and the rest cannot be checked from here.", subject)
	}
	// A smarthost may sign bounces, although few do.
	result := errorFinding(checkDMARC, "DMARC fails for %s (policy %s): neither a valid signature nor an SPF pass aligns.", subject, found.Policy).
		errorIf(!f.Bounce || (found.Policy != dmarc.PolicyNone && !s.Smarthost))
	if s.Smarthost {
		result.Text += " Only a signature by the smarthost could change that."
	}
	if dmarc.Check(ctx, resolver, f.Author, intended).Result == dmarc.Pass {
		return result.withAdvice("Correct the SPF and DKIM records above.")
	}
	if tag, owner := dmarc.StrictTag(ctx, resolver, f.Author, intended); tag != "" {
		strictTags[owner] = appendNew(strictTags[owner], tag)
		return result
	}
	if f.Bounce {
		return result.withAdvice("Sign bounces with a DKIM rule whose condition includes message.report.")
	}
	return result.withAdvice("Sign this mail: quorumta dkim create " + f.Author)
}
