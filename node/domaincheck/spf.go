package domaincheck

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/dns"
	"quorumta/security/spf"
)

// maxListed is the number of addresses that the text of a finding lists.
const maxListed = 12

// spfQuery is one evaluation of the SPF record of name.
type spfQuery struct {
	name, helo string
	addr       netip.Addr
}

// spfUse describes the clients that use the SPF record of a name.
type spfUse struct {
	// owners maps each evaluation to the node or pool member that has its address.
	owners map[spfQuery]string
	// isEnvelopeDomain is set if the name is the domain of a reverse-path, and not only an EHLO name.
	isEnvelopeDomain bool
	// hasUnknownClients is set if some clients' addresses are unknown.
	hasUnknownClients bool
	// hasOwnClients is set if some clients are ours, and not smarthosts.
	hasOwnClients bool
}

// checkSPF checks the SPF record of each envelope domain and EHLO name (RFC 7208, sections 2.3 and 2.4).
func (c *checker) checkSPF(ctx context.Context) {
	uses := map[string]*spfUse{}
	for node, f := range c.flows() {
		for _, s := range f.Sources {
			for _, name := range []string{f.Sender, s.Helo} {
				// An EHLO name is checked only if it is public and its address is known.
				if name == "" || (name != f.Sender && !(isPublicName(name) && s.Addr.IsValid())) {
					continue
				}
				if uses[name] == nil {
					uses[name] = &spfUse{owners: map[spfQuery]string{}, hasUnknownClients: c.profilesIncomplete}
				}
				use := uses[name]
				use.isEnvelopeDomain = use.isEnvelopeDomain || name == f.Sender
				use.hasUnknownClients = use.hasUnknownClients || !s.Addr.IsValid()
				use.hasOwnClients = use.hasOwnClients || !s.Smarthost
				if s.Addr.IsValid() {
					use.owners[spfQuery{name, s.Helo, s.Addr}] = s.owner(node)
				}
			}
		}
	}
	c.mergeAliases(ctx, uses)
	for name, use := range uses {
		c.startTask(func() { c.checkSPFRecord(ctx, name, use) })
	}
}

// mergeAliases merges the uses of names that share a record through CNAMEs, so that it gets only one replacement.
func (c *checker) mergeAliases(ctx context.Context, uses map[string]*spfUse) {
	names := slices.Sorted(maps.Keys(uses))
	origins := make([]dns.Origin, len(names))
	for i, name := range names {
		c.startTask(func() { _, origins[i], _ = c.lookUp(ctx, name, "TXT") }) // checkSPFRecord reports failures
	}
	_ = c.tasks.Wait() // tasks do not fail
	first := map[string]*spfUse{}
	for i, name := range names {
		target := cmp.Or(origins[i].Name, name)
		use := uses[name]
		if into := cmp.Or(uses[target], first[target], use); into != use {
			maps.Copy(into.owners, use.owners)
			into.isEnvelopeDomain = into.isEnvelopeDomain || use.isEnvelopeDomain
			into.hasUnknownClients = into.hasUnknownClients || use.hasUnknownClients
			into.hasOwnClients = into.hasOwnClients || use.hasOwnClients
			delete(uses, name)
		} else {
			first[target] = use
		}
	}
}

// owner names the pool member or the node that has the address.
func (s source) owner(node string) string {
	if s.Pool != "" {
		return "pool " + s.Pool
	}
	return node
}

// checkSPFRecord checks the SPF record of one name.
func (c *checker) checkSPFRecord(ctx context.Context, name string, use *spfUse) {
	records, origin, ok := c.lookUpTXT(ctx, checkSPF, name, spf.IsRecord)
	if !ok {
		return
	}
	results := c.evaluateSPF(ctx, use)
	rejected := slices.Collect(maps.Keys(results[api.DomainError]))
	if len(records) == 0 {
		c.add(missingSPFFinding(ctx, c.resolver, name, origin, use, rejected).withCNAMENote(name, origin))
		return
	}
	if len(results[api.DomainUnknown]) > 0 {
		c.add(temporaryFinding(checkSPF, "A lookup failed while the SPF record of %s was evaluated for %s.",
			name, describeAddresses(results[api.DomainUnknown])))
	}
	amendment := spf.Amend(ctx, c.resolver.ForClients(), name, recordValues(records), rejected)
	if amendment.Err != nil {
		c.add(temporaryFinding(checkSPF, "The lookups of the SPF record of %s could not be counted: %s.", name, dns.FailureReason(amendment.Err)))
	}
	var problems []string
	if len(amendment.Problems) > 0 {
		problems = append(problems, "is invalid ("+strings.Join(amendment.Problems, "; ")+")")
	}
	if len(rejected) > 0 {
		problems = append(problems, "does not allow "+describeAddresses(results[api.DomainError]))
	}
	switch {
	case len(problems) > 0:
		f := errorFinding(checkSPF, "The SPF record of %s %s.", name, strings.Join(problems, " and ")).errorIf(len(rejected) > 0 || use.hasUnknownClients).
			withAdvice(amendment.Cautions...)
		if amendment.Record != "" {
			f = f.withReplacement(records, dns.NewRecord(origin.Name, "TXT", amendment.Record))
		}
		c.add(f.withCNAMENote(name, origin))
	case len(results[api.DomainOK]) > 0:
		c.add(passedFinding(checkSPF, "The SPF record of %s allows %s.", name, describeAddresses(results[api.DomainOK])))
	case len(use.owners) == 0 && amendment.Err == nil:
		c.add(unknownFinding(checkSPF, "The SPF record of %s is valid, but the addresses that it must allow are unknown.", name))
	}
	if terms := strings.Fields(strings.ToLower(records[0].Value)); slices.Contains(terms, "+all") || slices.Contains(terms, "all") {
		c.add(warningFinding(checkSPF, "The SPF record of %s allows every host on the Internet.", name).
			withAdvice("List your senders, and end the record with ~all."))
	}
}

// evaluateSPF runs the evaluations of use, and returns the owners of the addresses by result.
func (c *checker) evaluateSPF(ctx context.Context, use *spfUse) map[api.DomainResult]map[netip.Addr]string {
	results := map[api.DomainResult]map[netip.Addr]string{api.DomainOK: {}, api.DomainError: {}, api.DomainUnknown: {}}
	for q, owner := range use.owners {
		result := api.DomainError
		switch spf.Check(ctx, c.resolver.ForClients(), spf.Query{IP: q.addr, Domain: q.name, Helo: q.helo, Now: time.Now()}).Result {
		case spf.Pass:
			result = api.DomainOK
		case spf.TempError:
			result = api.DomainUnknown
		}
		results[result][q.addr] = min(owner, cmp.Or(results[result][q.addr], owner))
		c.mu.Lock()
		c.spf[q] = result
		c.mu.Unlock()
	}
	return results
}

// missingSPFFinding returns the finding for a name without an SPF record. The new record is neutral about other senders,
// which receivers treat like no record (RFC 7208, section 8.2).
func missingSPFFinding(ctx context.Context, r *dns.Resolver, name string, origin dns.Origin, use *spfUse, addrs []netip.Addr) finding {
	f := warningFinding(checkSPF, "The EHLO name %s has no SPF record, which receivers check for bounces.", name)
	if use.isEnvelopeDomain {
		f = errorFinding(checkSPF, "%s has no SPF record.", name).errorIf(use.hasOwnClients).
			withAdvice("It must list every service that sends mail from this domain.")
	}
	if len(addrs) == 0 {
		return f
	}
	f = f.withAdvice("Change ?all to ~all once the record lists every server that uses this name.")
	return f.withReplacement(nil, dns.NewRecord(origin.Name, "TXT", spf.Amend(ctx, r.ForClients(), name, []string{"v=spf1 ?all"}, addrs).Record))
}

// describeAddresses lists addresses with their owners.
func describeAddresses(owners map[netip.Addr]string) string {
	var list []string
	for _, addr := range slices.SortedFunc(maps.Keys(owners), netip.Addr.Compare) {
		list = append(list, addr.String()+" ("+owners[addr]+")")
	}
	if len(list) > maxListed {
		list = append(list[:maxListed], "and more")
	}
	return strings.Join(list, ", ")
}
