package config

import (
	"fmt"
	"maps"
	"slices"

	"quorumta/mail"
)

// listWarnings warns about malformed list entries that can never match. Without the warning, a rule that
// depends on them would silently never apply.
func (f *File) listWarnings() []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(f.Lists)) {
		for i, entry := range f.Lists[name].List {
			if reason := mail.SyntaxProblem(entry); reason != "" {
				out = append(out, f.ErrorAt(fmt.Sprintf("lists.%s[%d]", name, i), fmt.Sprintf("lists.%s: %q can never match an address, domain or name: %s", name, entry, reason)).Error())
			}
		}
	}
	return out
}
