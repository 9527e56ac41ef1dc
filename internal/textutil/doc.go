// Package textutil checks and compares short strings: names in selections, excerpts of a text, and misspelled words.
//
// The CheckLiteral functions refuse wildcards, networks and lists where a selection takes one name. Taken literally,
// such input would match nothing, and as an exclusion it would spare nothing. Each error shows the form that works.
//
// An ExcerptSource finds the parts of a text that were copied from another, even if they were shortened or changed
// in case. EditDistance measures how similar two words are, for suggesting corrections.
package textutil
