package main

import (
	"slices"
	"testing"

	"github.com/alecthomas/kong"
)

// A command line is read with the flags of its own command alone, and all of those.
func TestOtherCommandsAreLeftOut(t *testing.T) {
	t.Parallel()
	// offered lists the commands below one, or below all for "", with their flags.
	offered := func(below string, args ...string) (lines []string) {
		parser, err := kong.New(new(cli), kong.Vars{"version": ""}, kong.IgnoreFields(unusedCommandPatterns(args)...))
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
	for _, command := range []string{"serve", "queue", "api", "search", "web", "view", "version"} {
		if got, want := offered("", command, "--help"), offered(command); len(want) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s is read with %q, want %q", command, got, want)
		}
	}
	all := offered("")
	for _, first := range []string{"--help", "help", "manual", "Queue", "qeue", "about"} {
		if got := offered("", first); !slices.Equal(got, all) {
			t.Errorf("%s is read with %d flags of %d", first, len(got), len(all))
		}
	}
}
