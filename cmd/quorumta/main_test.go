package main

import (
	"slices"
	"testing"

	"github.com/alecthomas/kong"
)

// The parser builds only the flags of the invoked command, and all of those.
func TestParserBuildsOnlyTheInvokedCommand(t *testing.T) {
	t.Parallel()
	// offered lists the commands and flags under the named command, or under all commands for "".
	offered := func(below string, args ...string) (lines []string) {
		parser, err := kong.New(new(rootCommand), kong.Vars{"version": ""}, kong.IgnoreFields(unusedCommandPatterns(args)...))
		if err != nil {
			t.Fatal(err)
		}
		for _, group := range parser.Model.Children {
			if below != "" && group.Name != below {
				continue
			}
			for _, c := range append(group.Leaves(false), group) {
				for _, flag := range slices.Concat(c.AllFlags(false)...) {
					lines = append(lines, c.Path()+" --"+flag.Name)
				}
			}
		}
		return lines
	}
	for _, command := range []string{"serve", "queue", "api", "search", "web", "version"} {
		if got, want := offered("", command, "--help"), offered(command); len(want) == 0 || !slices.Equal(got, want) {
			t.Errorf("flags built for %s = %q, want %q", command, got, want)
		}
	}
	all := offered("")
	for _, first := range []string{"--help", "help", "manual", "Queue", "qeue", "about"} {
		if got := offered("", first); !slices.Equal(got, all) {
			t.Errorf("for %s, %d flags were built, want all %d", first, len(got), len(all))
		}
	}
}
