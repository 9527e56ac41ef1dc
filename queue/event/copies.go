package event

import (
	"slices"
	"strings"

	"quorumta/mail"
)

// copyRulePrefix starts the markers that CopyRuleMarker returns.
const copyRulePrefix = "(copies) "

// CopyRuleMarker returns the marker in Accepted.Rules for a policy rule that has added a blind copy or a journal report.
func CopyRuleMarker(name string) string { return copyRulePrefix + name }

// CopyRules returns the names of the rules that have added a blind copy or a journal report.
func (a *Accepted) CopyRules() (names []string) {
	for _, marker := range a.Rules {
		if name, ok := strings.CutPrefix(marker, copyRulePrefix); ok {
			names = append(names, name)
		}
	}
	return names
}

// IsOnlyCopies reports whether all recipients of the envelope are blind copies, as when one has been resent.
func (a *Accepted) IsOnlyCopies() bool {
	to := a.Envelope.Recipients
	return len(to) > 0 && !slices.ContainsFunc(to, func(r mail.Recipient) bool { return !r.Copy })
}
