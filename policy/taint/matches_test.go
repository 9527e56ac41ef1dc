package taint

import (
	"regexp"
	"strings"
	"testing"
)

// Matching ignores markers, and the result keeps them.
func TestReplaceMatches(t *testing.T) {
	for _, c := range []struct{ text, pattern, by, want string }{
		{"hello world", "o", "0", "hell0 w0rld"},
		{"ann+x@a.example", `\+[^@]*@`, "@", "ann@a.example"},
		{"a-b", "(a)-(b)", "$2$1$$$3$", "ba$$"},
		{"é/ü", "(.)/(.)", "$2 $1 $0", "ü é é/ü"},
		{"none", "x", "y", "none"},
		{"", "^", "a", "a"},
		{Mark("a/b") + "/c", "/", "|", "a|b|c"},
		{Mark("a@b") + "@c", "^(.*)@c$", "$1!", Mark("a@b") + "!"},
		{"x", "x", Mark("/"), Mark("/")},
	} {
		got, err := replaceMatches(c.text, regexp.MustCompile(c.pattern), c.by)
		if err != nil || got != c.want {
			t.Errorf("%q with %s replaced by %q is %q (%v), want %q", c.text, c.pattern, c.by, got, err, c.want)
		}
	}
	if _, err := replaceMatches(strings.Repeat("a", 1000), regexp.MustCompile(".*"), strings.Repeat("$0", 100)); err == nil {
		t.Error("replaceMatches() succeeded, want an error for an oversized result")
	}
}
