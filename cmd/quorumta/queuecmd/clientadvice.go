package queuecmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorumta/admin/api"
)

// advice returns sentences that say which rules to remove, and what the entries do not cover.
func (l *lockDown) advice() (notes []string) {
	for _, name := range slices.Sorted(maps.Keys(l.additions)) {
		notes = append(notes, fmt.Sprintf("Add to the existing entry %s, with their senders: %s. Only a rule assigns them to it.",
			name, strings.Join(l.additions[name], ", ")))
	}
	notes = append(notes, l.describeDisallowed()...)
	if len(l.entries) == 0 {
		notes = append(notes, "No client needs a new entry.")
	}
	notes = append(notes, l.describeLosses()...)
	notes = append(notes, l.ruleAdvice()...)
	if len(l.renamed) > 0 {
		notes = append(notes, "Rules name other applications for the mail of "+listSome(l.renamed)+
			". An entry overrides those names, so move their limits, rewrites and routes to it.")
	}
	unexplained := describeClients(l.uncovered, func(r *api.ClientRelay) bool { return r.IsUnexplained })
	if unexplained != "" {
		notes = append(notes, "No entry is written for "+unexplained+", whose mail the current rules reject, or accept only after asking another server.")
	}
	if slices.ContainsFunc(l.entries, func(e *proposedEntry) bool { return allowedSenders(e.rows(), l.list.Hostnames).hasDomains }) {
		notes = append(notes, "Clients that generate their senders, or exceed --max-senders, may use any sender in that domain.")
	}
	return notes
}

// describeDisallowed returns a sentence for each declared application whose clients have used senders that it does not allow.
func (l *lockDown) describeDisallowed() (notes []string) {
	byName := map[string][]string{}
	for i := range l.list.Clients {
		if r := l.list.Clients[i].Relay; len(r.Disallowed) > 0 {
			byName[r.Declared] = append(byName[r.Declared], r.Disallowed...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		senders := slices.Sorted(maps.Keys(setOf(byName[name])))
		notes = append(notes, fmt.Sprintf("The existing entry %s does not allow these senders, which its clients have used: %s.", name, listSome(senders)))
	}
	return notes
}

// ruleAdvice returns sentences about the rules that the entries replace, and about those that their mail then reaches.
func (l *lockDown) ruleAdvice() (notes []string) {
	broad := map[string]bool{}
	rejecting := map[string]bool{}
	isUncovered := map[*api.MailClient]bool{}
	dependents := map[string][]*api.MailClient{}
	for _, c := range l.uncovered {
		isUncovered[c] = true
		for _, name := range c.Relay.Accepting {
			dependents[name] = append(dependents[name], c)
		}
	}
	for i := range l.list.Clients {
		if c := &l.list.Clients[i]; !isUncovered[c] {
			maps.Copy(broad, setOf(c.Relay.Accepting))
			maps.Copy(rejecting, setOf(c.Relay.Rejecting))
		}
	}
	var later []string
	for _, r := range l.list.Relay.Rules {
		switch {
		case broad[r.Name]:
			notes = append(notes, adviseOnBroadRule(r, dependents[r.Name]))
		case rejecting[r.Name]:
			notes = append(notes, "Also remove or narrow rule "+r.Name+", which would then reject the mail of the entries. Mail that no rule or entry accepts is rejected anyway.")
		case r.MayRefuse && len(notes) > 0:
			later = append(later, r.Name)
		}
	}
	if len(later) > 0 {
		notes = append(notes, "The mail of the entries will then reach these later rules, which may stop it: "+listSome(later)+".")
	}
	if len(broad) > 0 && len(l.selected.Networks)+len(l.selected.Listeners) > 0 {
		notes = append(notes, "Only the selected clients were examined. If a rule also accepts others, narrow it instead of removing it.")
	}
	if len(broad) > 0 {
		notes = append(notes, "Preview the result with quorumta apply --since 35d, and expect no new rejections.")
	}
	return notes
}

// adviseOnBroadRule says what to do with a rule that lets the clients of entries relay. others are the clients without
// an entry whose mail it accepts.
func adviseOnBroadRule(r api.RelayRule, others []*api.MailClient) string {
	text := "Remove rule " + r.Name + " from policy.rcpt, so that only clients with an entry can relay."
	dependents := describeClients(others, func(r *api.ClientRelay) bool { return r.HasRelayed || r.IsInbound })
	switch {
	case dependents != "":
		text = "Narrow rule " + r.Name + " in policy.rcpt so that it accepts only the mail that no entry covers, which has come from " + dependents + "."
	case r.IsComputed:
		text = "Remove the table entries that permit relaying through rule " + r.Name + " in policy.rcpt, so that only clients with an entry can relay."
	case r.HasEffects:
		text = `Remove "do: accept" from rule ` + r.Name + " in policy.rcpt, so that only clients with an entry can relay, and keep its other keys."
	}
	if r.IsRestrictive {
		text += " It tests more than who the client is, so keep that restriction as a rule that rejects."
	}
	return text
}

// describeClients lists some of the clients for which test is true, or returns "" if there are none.
func describeClients(clients []*api.MailClient, test func(*api.ClientRelay) bool) string {
	names := map[string]bool{}
	for _, c := range clients {
		if test(c.Relay) {
			names[strings.TrimSpace(c.Address+" "+c.Credential())] = true
		}
	}
	return listSome(slices.Sorted(maps.Keys(names)))
}

// listSome joins the first items, and counts the others.
func listSome(items []string) string {
	const maxListed = 10
	if len(items) > maxListed {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:maxListed], ", "), len(items)-maxListed)
	}
	return strings.Join(items, ", ")
}
