package forecast

import (
	_ "embed" // for the table
	"slices"
	"strings"

	"quorumta/node/rules"
)

// keysText classifies every configuration key.
//
//go:embed keys.txt
var keysText string

// Coverage says how the preview treats a change to a key. keys.txt explains the values.
type Coverage string

// The values of Coverage.
const (
	Evaluated   Coverage = "evaluated"
	Unevaluated Coverage = "unevaluated"
	Irrelevant  Coverage = "irrelevant"
	Local       Coverage = "local"
)

// KeyCoverage returns the table in keys.txt. Its keys have no list markers, like rules.Setting.Key.
func KeyCoverage() map[string]Coverage {
	all := map[string]Coverage{}
	for line := range strings.Lines(keysText) {
		if words := strings.Fields(line); len(words) == 2 && words[0] != "#" {
			all[strings.ReplaceAll(words[1], "[]", "")] = Coverage(words[0])
		}
	}
	return all
}

// Changes lists the settings in which two configurations differ, or that refer to a network, list or lookup
// table that does.
type Changes []rules.Setting

// unevaluated returns the changes that may affect mail and that a replay does not show. A key that is missing
// from the table is among them.
func (c Changes) unevaluated() Changes {
	coverage := KeyCoverage()
	return slices.DeleteFunc(slices.Clone(c), func(s rules.Setting) bool {
		return coverage[s.Key] == Evaluated || coverage[s.Key] == Irrelevant
	})
}

// NotEvaluated returns the places of the changes that the preview lists as not evaluated.
func (c Changes) NotEvaluated() []string { return rules.Places(c.unevaluated()) }

// touch reports whether any change is within one of the places.
func (c Changes) touch(places ...string) bool {
	return slices.ContainsFunc(c, func(s rules.Setting) bool { return slices.ContainsFunc(places, s.Within) })
}
