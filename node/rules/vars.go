package rules

import (
	"reflect"

	"quorumta/internal/config"
)

// LookAtVars returns a function that reports whether outbound expressions for a transport read rule variables.
// If so, recipients with different variables need separate transactions.
func LookAtVars(f *config.File) func(transport string) bool {
	looks := func(v any) bool { return containsText(reflect.ValueOf(v), "vars") }
	if looks(f.DKIM) || looks(f.ARC) || looks(f.Rewrites) {
		return func(string) bool { return true }
	}
	some := map[string]bool{}
	for i := range f.Transports {
		if t := &f.Transports[i]; looks(t) {
			some[t.Name] = true
		}
	}
	return func(transport string) bool { return some[transport] }
}
