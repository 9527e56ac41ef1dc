// Package keydocs documents every configuration key. The reference, the manual page and the tests of package
// config read it.
package keydocs

import (
	_ "embed" // the texts
	"strings"
)

// text has one line per key: its path, type, default and description, with
// links written as in the manual.
//
//go:embed keys.txt
var text string

// Variables and Functions are the Markdown tables that document the expression language. The tests of package
// policy compare them with the implementation.
var (
	//go:embed variables.md
	Variables string
	//go:embed functions.md
	Functions string
)

// Key documents a configuration key. In Path, [] stands for a list entry and NAME for a name that the
// administrator chooses.
type Key struct{ Path, Type, Default, Description string }

// Keys returns all configuration keys in the order of keys.txt.
func Keys() (all []Key) {
	for line := range strings.Lines(text) {
		part := strings.SplitN(strings.TrimSuffix(line, "\n"), " | ", 4)
		all = append(all, Key{part[0], part[1], part[2], part[3]})
	}
	return all
}
