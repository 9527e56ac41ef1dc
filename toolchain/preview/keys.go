package preview

import (
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/toolchain/compile"
)

// Coverage says how the preview treats a change to a key. The values are those of schema.PreviewCoverage.
type Coverage string

// The values of Coverage.
const (
	Evaluated    = Coverage(schema.Evaluated)
	unevaluated  = Coverage(schema.Unevaluated)
	Irrelevant   = Coverage(schema.Irrelevant)
	NodeSpecific = Coverage(schema.NotPushed)
)

// KeyCoverage returns the coverage of all keys. They have no list markers, like rules.Setting.Key.
func KeyCoverage() map[string]Coverage {
	all := map[string]Coverage{}
	for _, k := range config.Schema().Keys() {
		all[strings.ReplaceAll(k.Path, "[]", "")] = Coverage(k.Preview)
	}
	return all
}

// Changes lists the settings in which two configurations differ, or that refer to a network, list or lookup
// table that does.
type Changes []compile.Setting

// unevaluated returns the changes that may affect mail and that a replay does not show. An unknown key is among
// them.
func (c Changes) unevaluated() Changes {
	coverage := KeyCoverage()
	return slices.DeleteFunc(slices.Clone(c), func(s compile.Setting) bool {
		return coverage[s.Key] == Evaluated || coverage[s.Key] == Irrelevant
	})
}

// NotEvaluated returns the places of the changes that the preview lists as not evaluated.
func (c Changes) NotEvaluated() []string { return compile.SettingLocations(c.unevaluated()) }

// affectAny reports whether any change is within one of the places.
func (c Changes) affectAny(places ...string) bool {
	return slices.ContainsFunc(c, func(s compile.Setting) bool { return slices.ContainsFunc(places, s.IsWithin) })
}

// withoutEntryNames returns c with at most one change for each key of applications, so that the cost of a query does not
// grow with the number of entries. Its location is the key.
func (c Changes) withoutEntryNames() (merged Changes) {
	seen := map[string]bool{}
	for _, s := range c {
		if s.Section() == "applications" {
			if seen[s.Key] {
				continue
			}
			seen[s.Key] = true
			s.Location = s.Key
		}
		merged = append(merged, s)
	}
	return merged
}

// affectRouting reports whether a change may give mail another route.
func (c Changes) affectRouting() bool {
	return c.affectAny("routers", "applications.router", "applications.sandbox")
}
