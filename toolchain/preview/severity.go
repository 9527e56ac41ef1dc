package preview

import (
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/policy"
)

// severityOf ranks a change between two outcomes for a recipient. queued is false for a recorded rejection.
func severityOf(c change, before, after *recipientOutcome, queued bool) api.Severity {
	deliverable := queued && before.Action == string(policy.Accept) && before.deliveries > 0
	switch {
	case c.kind == "verdict" && deliverable:
		return verdictSeverities[policy.Verdict(after.Action)]
	case c.kind == "verdict" && after.Action == string(policy.Accept):
		return api.SeverityAccepted
	case c.kind == "verdict" && before.Action == string(policy.Hold):
		return api.SeverityHeld
	case c.kind == weakerTLS && deliverable:
		return api.SeverityWeakerTLS
	case c.kind == "sender":
		return api.SeveritySender
	case c.kind == "header" && deliverable && !slices.Equal(outboundRecipients(before), outboundRecipients(after)):
		return api.SeverityRedirected
	case c.kind != "route" && c.kind != "recipients":
		return api.SeverityMinor
	case queued && leavesSandbox(c, before, after):
		return api.SeverityRedirected
	case !deliverable:
		return api.SeverityRoute
	case after.discards > before.discards:
		return api.SeverityDiscarded
	case countReplies(after, "5") > countReplies(before, "5"):
		return api.SeverityRejected
	case c.kind == "recipients":
		return api.SeverityRedirected
	case countReplies(after, "4") > countReplies(before, "4"):
		return api.SeverityDeferred
	}
	return api.SeverityRoute
}

// verdictSeverities ranks the verdicts that can replace the acceptance of a deliverable recipient.
var verdictSeverities = map[policy.Verdict]api.Severity{
	policy.Discard: api.SeverityDiscarded,
	policy.Reject:  api.SeverityRejected,
	policy.Defer:   api.SeverityDeferred,
	policy.Hold:    api.SeverityHeld,
}

// countReplies returns the number of routes of f that end with a reply of the given class.
func countReplies(f *recipientOutcome, class string) (n int) {
	for i := range f.To {
		n += boolToInt(strings.HasPrefix(f.To[i].Reply, class))
	}
	return n
}

// outboundRecipients returns the RCPT commands that the rewrite rules of transports have changed.
func outboundRecipients(f *recipientOutcome) (commands []string) {
	for i := range f.To {
		for _, field := range f.To[i].Header {
			if strings.HasPrefix(field, rcptCommand) {
				commands = append(commands, field)
			}
		}
	}
	return commands
}
