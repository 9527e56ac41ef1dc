package preview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// unknownVerdict is the kind of a change that cannot be predicted.
const unknownVerdict = "unknown"

// change is one difference between two outcomes, with its cause. It names no recipient, so it can group all
// recipients with that cause.
type change struct {
	kind, description string
	// before and after name the responsible rules or routers.
	before, after string
}

// verdictDescriptions maps each verdict to its past participle.
var verdictDescriptions = map[string]string{"accept": "accepted", "hold": "held", "discard": "discarded", "defer": "deferred", "reject": "rejected"}

// isRejected reports whether f rejects or defers the recipient.
func isRejected(f *api.RecipientOutcome) bool { return f.Action == "reject" || f.Action == "defer" }

// compareOutcomes returns the differences between two outcomes. If they cannot be determined, it returns one change
// of the kind unknown, and unknownReason names the missing information.
func compareOutcomes(before, after *recipientOutcome) (list []change, unknownReason string) {
	unknownReason = cmp.Or(after.unknownReason, before.unknownReason)
	if unknownReason == "" {
		list = diffOutcomes(&before.RecipientOutcome, &after.RecipientOutcome)
		unknownReason = cmp.Or(after.uncertainReason, before.uncertainReason)
		nameExpandingRouters(list, before, after)
		if unknownReason == "" || slices.ContainsFunc(list, func(c change) bool { return c.kind != "signature" }) {
			return list, ""
		}
	}
	return []change{{kind: unknownVerdict, description: unknownReason}}, unknownReason
}

// isNewlyBlocked reports whether the proposed configuration certainly blocks a recipient that was accepted, and for
// which the current one lacks recorded inputs. Otherwise one rule that is newer than the mail would hide this.
func (m *recordedMail) isNewlyBlocked(before, after *recipientOutcome) bool {
	if m.history == nil || before.Action != "" || before.unknownReason == notQueriedReason || after.unknownReason != "" {
		return false
	}
	isQueued := len(m.outcomes[0]) == 1 || slices.Contains(m.To, before.address)
	return isQueued && (isRejected(&after.RecipientOutcome) || after.Action == string(policy.Discard))
}

// causeInValues is the cause of a change of recipients if the same rules and routers are involved.
const causeInValues = "changes to aliases, tables or rule values"

// nameExpandingRouters attributes a change of recipients that no rule explains to the routers that expand the
// address on only one side.
func nameExpandingRouters(list []change, before, after *recipientOutcome) {
	removed := namesOnlyIn("router", before.expandedBy, after.expandedBy)
	added := namesOnlyIn("router", after.expandedBy, before.expandedBy)
	for i := range list {
		if list[i].after == causeInValues && removed != added {
			list[i].before = removed
			list[i].after = added
		}
	}
}

// diffOutcomes returns the differences between two outcomes. Different rule names, router names or reply texts do
// not count.
func diffOutcomes(before, after *api.RecipientOutcome) (list []change) {
	if before.Action != after.Action {
		desc := "would be " + verdictDescriptions[after.Action] + " instead of " + verdictDescriptions[before.Action]
		if after.ReachesUnrecordedStage {
			desc += ", unless a later SMTP stage rejects them"
		}
		return []change{{"verdict", desc, describeRule(before), describeRule(after)}}
	}
	if isRejected(before) || before.Action == "discard" {
		return nil
	}
	if !slices.EqualFunc(before.To, after.To, func(b, a api.RecipientRoute) bool { return b.Address == a.Address }) {
		c := changeByRules("recipients", "would be delivered to different addresses", before, after)
		if c.before == c.after {
			c.before = ""
			c.after = causeInValues
		}
		list = append(list, c)
	}
	// Compare each route with the earlier route for the same address, or with the only one.
	for i := range after.To {
		a := &after.To[i]
		j, exists := slices.BinarySearchFunc(before.To, a.Address, func(w api.RecipientRoute, address string) int {
			return strings.Compare(w.Address, address)
		})
		if len(before.To) == 1 && len(after.To) == 1 {
			j = 0
			exists = true
		}
		isSameRoute := func(b api.RecipientRoute) bool {
			return b.Address == before.To[j].Address && describeRoute(&b) == describeRoute(a)
		}
		if !exists {
			continue
		}
		// If one of the address's earlier routes is the same, only the outbound rules can differ.
		found := []change{routeChange(&before.To[j], a)}
		if k := slices.IndexFunc(before.To[j:min(j+maxRoutesPerAddress, len(before.To))], isSameRoute); k >= 0 {
			found = outboundChanges(&before.To[j+k], a)
		}
		for _, c := range found {
			if !slices.Contains(list, c) && (c.kind != "sender" || before.Sender == after.Sender) {
				list = append(list, c)
			}
		}
	}
	if before.Sender != after.Sender {
		list = append(list, changeByRules("sender", "would have a different sender", before, after))
	}
	if before.Priority != after.Priority {
		list = append(list, changeByRules("priority", fmt.Sprintf("would have priority %d instead of %d", after.Priority, before.Priority), before, after))
	}
	if before.Application != after.Application {
		name := func(f *api.RecipientOutcome) string { return cmp.Or(f.Application, "its client's default") }
		list = append(list, change{kind: "application", description: "would have the application " + name(after) + " instead of " + name(before)})
	}
	if !slices.Equal(before.Header, after.Header) {
		if names := differingHeaders(before.Header, after.Header); names != "" {
			list = append(list, change{kind: "header", description: "would have different values for the headers " + names})
		}
	}
	if !slices.Equal(before.Journal, after.Journal) {
		list = append(list, change{
			kind: "journal", description: "would be journaled to " + joinOrDefault(after.Journal, "no archive") +
				" instead of " + joinOrDefault(before.Journal, "no archive"),
		})
	}
	return list
}

// outboundChanges returns the differences in how a message leaves by the same route.
func outboundChanges(before, after *api.RecipientRoute) (list []change) {
	if after.Reply != "" {
		return nil
	}
	if before.Sender != after.Sender {
		list = append(list, change{kind: "sender", description: "would be sent with a different envelope sender"})
	}
	if names := differingHeaders(before.Header, after.Header); names != "" {
		list = append(list, change{kind: "header", description: "would have different addresses in the headers " + names})
	}
	if !slices.Equal(before.Signatures, after.Signatures) {
		list = append(list, change{
			kind: "signature", description: "would carry " + joinOrDefault(after.Signatures, "no signature") +
				" instead of " + joinOrDefault(before.Signatures, "no signature"),
		})
	}
	return list
}

// joinOrDefault joins the items with "and", or returns none if there are no items.
func joinOrDefault(items []string, none string) string {
	return cmp.Or(strings.Join(items, " and "), none)
}

// maxRoutesPerAddress limits how many routes of one address are compared.
const maxRoutesPerAddress = 8

// describeRoute returns the destination of w, or "bounce" or "be deferred".
func describeRoute(w *api.RecipientRoute) string {
	switch {
	case w.Reply == "":
		return w.Via
	case w.Reply[0] == '5':
		return "bounce"
	}
	return "be deferred"
}

// routeChange describes the change between two routes.
func routeChange(before, after *api.RecipientRoute) change {
	c := change{kind: "route", before: describeRouter(before), after: describeRouter(after)}
	switch {
	case before.Reply == "" && after.Reply == "":
		c.description = "would go to " + after.Via + " instead of " + before.Via
	case before.Reply == "":
		c.description = "would " + describeRoute(after) + " instead of going to " + before.Via
		if after.Via != "" { // the outbound rules failed, not the router
			c.before = ""
			c.after = after.Reply
		}
	case after.Reply == "":
		c.description = "would not " + describeRoute(before) + ", but go to " + after.Via
	default:
		c.description = "would not " + describeRoute(before) + ", but would " + describeRoute(after)
	}
	return c
}

// describeRouter names the router of w for the report.
func describeRouter(w *api.RecipientRoute) string {
	if w.Router == "" {
		return "no router"
	}
	return "router " + w.Router
}

// describeRule names the rule or other cause of a verdict for the report.
func describeRule(f *api.RecipientOutcome) string {
	switch {
	case strings.HasPrefix(f.Rule, "limits."), strings.HasPrefix(f.Rule, "logins."):
		return f.Rule
	case f.Rule != "":
		return "rule " + f.Rule
	case f.Reply == mail.RelayingDenied().String():
		return "no rule"
	case isRejected(f):
		return "the reply " + f.Reply
	}
	return ""
}

// changeByRules returns a change attributed to the rules that matched on only one side.
func changeByRules(kind, desc string, before, after *api.RecipientOutcome) change {
	return change{kind, desc, namesOnlyIn("rule", before.Rules, after.Rules), namesOnlyIn("rule", after.Rules, before.Rules)}
}

// namesOnlyIn joins the names in list that other lacks, each preceded by the noun.
func namesOnlyIn(noun string, list, other []string) string {
	var names []string
	for _, name := range list {
		switch {
		case slices.Contains(other, name):
		case name == event.SandboxStep:
			names = append(names, "the sandbox")
		default:
			names = append(names, noun+" "+name)
		}
	}
	return strings.Join(names, " and ")
}

// differingHeaders returns the names of the headers whose changes differ, joined by commas.
func differingHeaders(before, after []string) string {
	var names []string
	for _, change := range slices.Concat(before, after) {
		if !slices.Contains(before, change) || !slices.Contains(after, change) {
			name, _, _ := strings.Cut(strings.TrimPrefix(change, "-"), ":")
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}
