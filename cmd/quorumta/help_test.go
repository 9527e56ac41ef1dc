package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/queuecmd"
	"quorumta/internal/testenv"
)

// runLine runs a command line in this process.
func runLine(t *testing.T, line string) (stdout, stderr string, status int) {
	t.Helper()
	var out, errs strings.Builder
	status = run(t.Context(), strings.Fields(line), cli.Streams{Out: &out, Err: &errs})
	return out.String(), errs.String(), status
}

func TestHelpFitsOnAScreen(t *testing.T) {
	t.Parallel()
	out, _, status := runLine(t, "help")
	if lines := strings.Count(out, "\n"); status != cli.ExitOK || lines > 50 ||
		!strings.Contains(out, "Cluster commands:") || strings.Contains(out, "\nCommands:") {
		t.Errorf("help: status %d, %d lines; want status 0, at most 50 lines and grouped commands:\n%s", status, lines, out)
	}
}

// Every command has help, which documents the standard names only.
func TestHelpCommand(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	t.Parallel()
	parser, err := kong.New(new(rootCommand), kong.Vars{"version": ""})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range parser.Model.Leaves(true) {
		out, errs, status := runLine(t, "help "+c.Path())
		if status != cli.ExitOK || !strings.HasPrefix(out, "Usage: quorumta "+c.Path()) {
			t.Errorf("help %s: status %d, want its usage without legacy names:\n%s%s", c.Path(), status, out, errs)
		}
		for _, line := range cli.CommandExamples(c) {
			if !strings.Contains(out, "\n  "+line+"\n") {
				t.Errorf("help %s lacks the example %s:\n%s", c.Path(), line, out)
			}
		}
	}
	out, _, _ := runLine(t, "help cluster")
	if !strings.Contains(out, "config rollback") {
		t.Errorf("help cluster should list nested commands:\n%s", out)
	}
	out, _, _ = runLine(t, "help queue list")
	if text := strings.Join(strings.Fields(out), " "); !strings.Contains(text, "--limit=N") || !strings.Contains(text, "Default: 100.") {
		t.Errorf("help queue list should show --limit=N with its default:\n%s", out)
	}
}

// A command that takes arguments or flags of its own has an example, and the example runs that command.
func TestExamples(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	t.Parallel()
	common := []string{"config", "admin", "credentials", "json", "ensure"}
	for _, c := range documentationParser(t).Model.Leaves(true) {
		examples := cli.CommandExamples(c)
		hasOwnFlags := slices.ContainsFunc(c.Flags, func(f *kong.Flag) bool { return f.Required || !slices.Contains(common, f.Name) })
		if len(examples) == 0 && (len(c.Positional) > 0 || hasOwnFlags) {
			t.Errorf(`%s has no example; add the tag example:"quorumta %[1]s ..."`, c.Path())
		}
		for _, line := range examples {
			args := shellWords(strings.TrimPrefix(line, "quorumta "))
			k, err := documentationParser(t, kong.IgnoreFields(unusedCommandPatterns(args)...)).Parse(queuecmd.EscapeNegatedTerms(args))
			if err != nil {
				t.Errorf("%s: %v", line, err)
			} else if k.Selected().Path() != c.Path() {
				t.Errorf("%s is no example of %s", line, c.Path())
			}
		}
	}
}

func TestErrorsListOnlyCurrentValues(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"cluster token --role boss":                    `--role must be one of viewer, operator, admin, but is "boss"`,
		"cluster certificate issue a --dir d --role x": `--role must be one of viewer, operator, admin, but is "x"`,
		"queue list --state stuck":                     `--state must be one of due, deferred, held, restored, in_flight, pending, but is "stuck"`,
		"events --format xml":                          `--format must be one of parquet, csv, json, but is "xml"`,
	} {
		if _, errs, status := runLine(t, line); status != cli.ExitUsage || !strings.Contains(errs, want) {
			t.Errorf("%s: status %d, %q; want %q", line, status, errs, want)
		}
	}
}

func TestUsageErrorsPointToHelp(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"":                   "Setup commands:",
		"cluster config":     "cluster config rollback",
		"queue list --bogus": "(see quorumta help queue list)",
		"queue show":         "(see quorumta help queue show)",
		"bogus":              "(see quorumta help)",
		"help queue bogus":   "(see quorumta help queue)",
	} {
		if out, errs, status := runLine(t, line); status != cli.ExitUsage || out != "" || !strings.Contains(errs, want) {
			t.Errorf("%q: status %d, stdout %q, stderr %q; want %q", line, status, out, errs, want)
		}
	}
}
