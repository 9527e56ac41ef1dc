package queuecmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorumta/admin/api"
)

// maxNamedRecipients is the maximum number of recipients that formatPolicyAction lists by address.
const maxNamedRecipients = 5

// formatPolicyAction describes a rule's per-recipient actions, such as "rule junk for a@corp.example: sets
// folder=junk".
func formatPolicyAction(t *api.PolicyAction) string {
	recipients := ""
	switch n := len(t.To); {
	case n > maxNamedRecipients:
		recipients = fmt.Sprintf(" for %s and %d more", strings.Join(t.To[:maxNamedRecipients], ", "), n-maxNamedRecipients)
	case n > 0:
		recipients = " for " + strings.Join(t.To, ", ")
	}
	var actions []string
	for _, name := range slices.Sorted(maps.Keys(t.Vars)) {
		actions = append(actions, "sets "+name+"="+t.Vars[name])
	}
	for _, f := range t.HeadersAdd {
		actions = append(actions, "adds "+f)
	}
	for _, f := range t.HeadersRemove {
		actions = append(actions, "removes "+f)
	}
	if t.Hold {
		actions = append(actions, "holds")
	}
	return "rule " + t.Rule + recipients + ": " + strings.Join(actions, ", ")
}
