package compile

import (
	"reflect"

	"quorumta/config"
)

// UsesRuleVariables returns a function that reports whether outbound expressions for a transport read rule variables.
// If so, recipients with different variables need separate transactions.
func UsesRuleVariables(f *config.File) func(transport string) bool {
	usesVars := func(v any) bool { return containsText(reflect.ValueOf(v), "vars") }
	if usesVars(f.DKIM) || usesVars(f.ARC) || usesVars(f.Rewrites) || usesVars(f.HeaderEdits) {
		return func(string) bool { return true }
	}
	names := map[string]bool{}
	for i := range f.Transports {
		if t := &f.Transports[i]; usesVars(t) {
			names[t.Name] = true
		}
	}
	return func(transport string) bool { return names[transport] }
}
