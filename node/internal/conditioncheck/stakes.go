package conditioncheck

import (
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/config/value"
	"quorumta/internal/policy"
)

// stakes says what depends on an expression.
type stakes int

const (
	// tunes is for timing, limits of delivery, texts, and entries that are turned off.
	tunes stakes = iota
	// permits is for a rule that accepts mail. If it misses some, the sender gets a refusal.
	permits
	// protects is for an expression that stops, hides, signs, rewrites or routes mail.
	protects
)

// protectiveSections are the lists, other than the policy stages, whose conditions have the stakes protects.
var protectiveSections = []string{"routers", "transports", "rewrites", "header_edits", "dkim", "rates"}

// stakesOf classifies the expression at a key path.
func (d *definitions) stakesOf(path string, z *policy.Analyzer) stakes {
	section, rest, _ := strings.Cut(path, "[")
	number, key, _ := strings.Cut(rest, "].")
	index, _ := strconv.Atoi(number) // a path without one names no entry
	for _, s := range stagesOf(d.file) {
		if s.path != section {
			continue
		}
		r := &s.rules[index]
		switch {
		case r.DryRun || z.Analyze(r.If).IsFalse() || !slices.Contains([]string{"if", "verdict", "redirect", "copy", "journal"}, key):
			return tunes
		case isProtective(r) || len(r.Set) > 0 || (r.Do == "accept" && index < d.lastDiscard[section]):
			return protects
		case r.Do == "accept":
			return permits
		}
		return tunes
	}
	isCondition := slices.Contains(protectiveSections, section) && strings.HasSuffix(path, ".if")
	if isCondition || path == "keep.subjects" || (section == "routers" && strings.HasPrefix(key, "hosts")) {
		return protects
	}
	return tunes
}

// isProtective reports whether r stops mail, hides a part of it, or sends it elsewhere.
func isProtective(r *value.Rule) bool {
	stops := (r.Do != "" && r.Do != "accept") || r.Verdict != "" || r.Greylist > 0
	return stops || len(r.HeadersRemove) > 0 || r.Redirect+r.Copy+r.Journal != ""
}
