package messages

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorumta/internal/admin/api"
)

// maxNamedRecipients is the maximum number of recipients that formatTreatment lists by address.
const maxNamedRecipients = 5

// formatTreatment describes a rule's per-recipient actions, such as "rule junk for a@corp.example: sets
// folder=junk".
func formatTreatment(t *api.Treatment) string {
	who := ""
	switch n := len(t.To); {
	case n > maxNamedRecipients:
		who = fmt.Sprintf(" for %s and %d more", strings.Join(t.To[:maxNamedRecipients], ", "), n-maxNamedRecipients)
	case n > 0:
		who = " for " + strings.Join(t.To, ", ")
	}
	var what []string
	for _, name := range slices.Sorted(maps.Keys(t.Vars)) {
		what = append(what, "sets "+name+"="+t.Vars[name])
	}
	for _, f := range t.HeadersAdd {
		what = append(what, "adds "+f)
	}
	for _, f := range t.HeadersRemove {
		what = append(what, "removes "+f)
	}
	if t.Hold {
		what = append(what, "holds")
	}
	return "rule " + t.Rule + who + ": " + strings.Join(what, ", ")
}
