package preview

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/lazyregexp"
	"quorumta/policy"
	"quorumta/policy/applications"
)

// maxRejectedApplications limits the applications that a preview names.
const maxRejectedApplications = 10

// applicationTally counts, for each application, the accepted recipients that a change would reject. The zero value is empty.
type applicationTally map[string]*applicationCounts

// applicationCounts holds the number of an application's accepted recipients, and of those that each rule would reject.
type applicationCounts struct {
	accepted       int
	rejectedByRule map[string]int
	// rejectedClients holds the addresses from which those came.
	rejectedClients map[netip.Addr]bool
}

// add counts a recipient of m with its outcomes under the current and the proposed configuration.
func (t *applicationTally) add(m *recordedMail, before, after *recipientOutcome) {
	if m.history == nil || m.generated != nil || isRejected(&before.RecipientOutcome) {
		return
	}
	name := cmp.Or(before.Application, m.history.Accepted().Owner().String())
	if *t == nil {
		*t = applicationTally{}
	}
	if (*t)[name] == nil {
		(*t)[name] = &applicationCounts{rejectedByRule: map[string]int{}, rejectedClients: map[netip.Addr]bool{}}
	}
	counts := (*t)[name]
	counts.accepted++
	if after.Action == string(policy.Reject) && cmp.Or(before.unknownReason, after.unknownReason) == "" && !m.unreproduced {
		counts.rejectedByRule[after.Rule]++
		client, _ := netip.ParseAddr(m.Client.IP) // no network contains the zero value
		counts.rejectedClients[client] = true
	}
}

// mostlyRejected describes the declared applications of which proposed would reject most recipients, or those of a
// replaced address. A blocklist is meant to do that, so its rejections do not count.
func (t applicationTally) mostlyRejected(current, proposed *config.File) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(t)) {
		rejected := 0
		for rule, count := range t[name].rejectedByRule {
			if !isBlocklist(proposed, rule) {
				rejected += count
			}
		}
		entry := current.ApplicationSet().ByName(name)
		if entry == nil || rejected == 0 || len(names) == maxRejectedApplications {
			continue
		}
		if 2*rejected > t[name].accepted {
			names = append(names, fmt.Sprintf("%s (%d of %s)", name, rejected, formatCount(t[name].accepted, "recipient")))
		} else if client := t[name].replacedClient(entry, proposed.ApplicationSet().ByName(name)); client.IsValid() {
			names = append(names, fmt.Sprintf("%s (from the replaced address %s)", name, client))
		}
	}
	return names
}

// replacedClient returns a rejected client whose address the entry after has exchanged for an unrelated one, as a typo
// does, or the zero value. To remove an address or narrow a network is deliberate. after may be nil.
func (c *applicationCounts) replacedClient(before, after *applications.Entry) netip.Addr {
	isNew := func(network netip.Prefix) bool { return !slices.ContainsFunc(before.Networks, network.Overlaps) }
	if after == nil || !slices.ContainsFunc(after.Networks, isNew) {
		return netip.Addr{}
	}
	for _, client := range slices.SortedFunc(maps.Keys(c.rejectedClients), netip.Addr.Compare) {
		hasClient := func(network netip.Prefix) bool { return network.Contains(client) }
		if slices.ContainsFunc(before.Networks, hasClient) && !slices.ContainsFunc(after.Networks, hasClient) {
			return client
		}
	}
	return netip.Addr{}
}

var (
	// tableUse matches an expression that consults a table.
	tableUse = lazyregexp.New(`\b(lookups|lists|nets)\s*[.\[]`)
	// negation matches a condition that may hold for what a table lacks.
	negation = lazyregexp.New(`![^=]|==\s*(""|''|false)`)
)

// isBlocklist reports whether the named rule of f rejects the senders or clients that a table lists.
func isBlocklist(f *config.File, name string) bool {
	return slices.ContainsFunc(slices.Concat(f.Policy.Connect, f.Policy.RCPT, f.Policy.Content), func(rule value.Rule) bool {
		isListed := tableUse.MatchString(rule.If) && !negation.MatchString(rule.If)
		return rule.Name == name && (isListed || strings.Contains(rule.Verdict, "lookups"))
	})
}
