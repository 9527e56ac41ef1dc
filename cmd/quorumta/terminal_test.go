package main

import (
	"bytes"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
)

// Command output cannot contain terminal control characters.
func TestCommandOutputEscapesControlCharacters(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"queue", "list", "--config", "no\u009b2J\u202efile"},
		{"queue", "x\u009b2J\u202e"},
		{"test", "expr", "\"x\u009b2J\u202ey\"", "--config", "no"},
	} {
		var out, errs bytes.Buffer
		run(t.Context(), args, cli.Streams{Out: &out, Err: &errs})
		if text := out.String() + errs.String(); strings.ContainsAny(text, "\u009b\u202e") || text == "" {
			t.Errorf("%q printed %q, want output with the control characters escaped", args, text)
		}
	}
}
