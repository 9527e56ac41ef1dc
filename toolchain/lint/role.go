package lint

import (
	"slices"
	"strconv"
	"strings"

	"quorumta/config/value"
	"quorumta/policy"
)

// expressionRole says what depends on an expression.
type expressionRole int

const (
	// roleTuning is for timing, limits of delivery, texts, and entries that are turned off.
	roleTuning expressionRole = iota
	// rolePermitting is for a rule that accepts mail. If it misses some, the sender gets a refusal.
	rolePermitting
	// roleProtecting is for an expression that stops, hides, signs, rewrites or routes mail.
	roleProtecting
)

// protectiveSections are the lists, other than the policy stages, whose conditions have the stakes protects.
var protectiveSections = []string{"routers", "transports", "rewrites", "header_edits", "dkim", "rates"}

// roleOf returns whether the expression at a key path stops or routes mail, accepts it, or only tunes its handling.
func (d *definitions) roleOf(path string, analyzer *policy.Analyzer) expressionRole {
	section, rest, _ := strings.Cut(path, "[")
	number, key, _ := strings.Cut(rest, "].")
	index, _ := strconv.Atoi(number) // a path without one names no entry
	for _, s := range stagesOf(d.file) {
		if s.path != section {
			continue
		}
		r := &s.rules[index]
		switch {
		case r.DryRun || analyzer.Analyze(r.If).IsFalse() || !slices.Contains([]string{"if", "verdict", "redirect", "copy", "journal"}, key):
			return roleTuning
		case isProtective(r) || len(r.Set) > 0 || (r.Action == "accept" && index < d.lastDiscard[section]):
			// A rule that accepts mail ahead of a discarding rule protects that mail from being lost.
			return roleProtecting
		case r.Action == "accept":
			return rolePermitting
		}
		return roleTuning
	}
	isCondition := slices.Contains(protectiveSections, section) && strings.HasSuffix(path, ".if")
	if isCondition || path == "keep.subjects" || (section == "routers" && strings.HasPrefix(key, "hosts")) {
		return roleProtecting
	}
	return roleTuning
}

// isProtective reports whether r stops mail, hides a part of it, or sends it elsewhere.
func isProtective(r *value.Rule) bool {
	stops := (r.Action != "" && r.Action != "accept") || r.Verdict != "" || r.Greylist > 0
	return stops || len(r.HeadersRemove) > 0 || r.Redirect+r.Copy+r.Journal != ""
}
