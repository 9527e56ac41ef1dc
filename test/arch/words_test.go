package arch

import (
	"regexp"
	"testing"
)

// vague finds a function or method whose whole name does not say what it does.
var vague = regexp.MustCompile(`(?m)^func (?:\([^)]*\) )?((?i:tell|told|say|said|ask|answer))[(\[]`)

// TestPlainNames: no function is called tell, say, ask or answer, in tests either.
func TestPlainNames(t *testing.T) {
	sources(t, func(name, text string) {
		for _, m := range vague.FindAllStringSubmatch(text, -1) {
			t.Errorf("%s: name the function %s for what it does, such as Lookup, Query, Handle or Print", name, m[1])
		}
	})
}

// The name check finds vague names and nothing else.
func TestVagueNamesAreDetected(t *testing.T) {
	for line, want := range map[string]bool{
		"func ask(t *testing.T) {":            true,
		"func (l *Log) Tell() {":              true,
		"func Answer[Q, A any](f func(Q) A)":  true,
		"func (f *File) Lookup() (Answer, b)": false,
		"func task() {":                       false,
	} {
		if vague.MatchString(line) != want {
			t.Errorf("vague.MatchString(%q) = %t, want %t", line, !want, want)
		}
	}
}
