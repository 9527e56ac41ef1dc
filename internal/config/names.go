package config

import (
	"fmt"
	"maps"
	"slices"

	"quorumta/mail"
)

// listWarnings tell of entries of lists that nothing can be equal to, however it is
// spelt: a rule that asks for them never holds, and nothing else would say why.
func (f *File) listWarnings() []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(f.Lists)) {
		for i, entry := range f.Lists[name].List {
			if why := mail.Misspelt(entry); why != "" {
				out = append(out, f.Fault(fmt.Sprintf("lists.%s[%d]", name, i), fmt.Sprintf("lists.%s: %q can never match an address, domain or name: %s", name, entry, why)).Error())
			}
		}
	}
	return out
}
