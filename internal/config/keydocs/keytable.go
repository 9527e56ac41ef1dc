// Package keydocs says what each key of the configuration is. The reference, the manual page and the
// tests of package config read it.
package keydocs

import (
	_ "embed" // the texts
	"strings"
)

// text has a line for each key: its path, its type, its default, and what it is, with links as the
// pages in docs have them.
//
//go:embed keys.txt
var text string

// Variables and Functions are the tables of the words that conditions and expressions know, as the
// pages have them. Tests of package policy compare them with the language.
var (
	//go:embed variables.md
	Variables string
	//go:embed functions.md
	Functions string
)

// Key is a key of the configuration. In Path, [] is a list's row and NAME a name of the
// administrator's choice.
type Key struct{ Path, Type, Default, What string }

// Keys are all of them, in the order of the file.
func Keys() (all []Key) {
	for line := range strings.Lines(text) {
		part := strings.SplitN(strings.TrimSuffix(line, "\n"), " | ", 4)
		all = append(all, Key{part[0], part[1], part[2], part[3]})
	}
	return all
}
