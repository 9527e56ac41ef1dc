package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"quorumta/cmd/quorumta/cli"
)

// The man pages list every command and flag, and bash completes them.
func TestManPagesAndCompletionCoverAllCommands(t *testing.T) {
	t.Parallel()
	parser, err := kong.New(new(rootCommand), kong.Name("quorumta"), kong.Vars{"version": ""})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := cli.WriteManual(parser.Model.Node, dir); err != nil {
		t.Fatal(err)
	}
	for _, c := range parser.Model.Leaves(true) {
		group, _, _ := strings.Cut(c.Path(), " ")
		text, err := os.ReadFile(filepath.Join(dir, "man/man8/quorumta-"+group+".8"))
		if err != nil {
			t.Fatal(err)
		}
		_, section, found := strings.Cut(string(text), ".SS quorumta "+strings.ReplaceAll(c.Path(), "-", `\-`)+"\n")
		section, _, _ = strings.Cut(section, "\n.SS ")
		for _, f := range c.Flags {
			if !f.Hidden && !strings.Contains(section, strings.ReplaceAll("--"+f.Name, "-", `\-`)) && f.Tag.Negatable == "" {
				t.Errorf("the man page lacks %s --%s", c.Path(), f.Name)
			}
		}
		if !found {
			t.Errorf("the man page lacks %s", c.Path())
		}
	}
	if text, err := os.ReadFile(filepath.Join(dir, "man/man5/quorumta.yaml.5")); err != nil || !strings.Contains(string(text), `.B transports[].smtp.helo`) {
		t.Errorf("the configuration man page lacks transports[].smtp.helo (read error: %v)", err)
	}
	for line, want := range map[string]string{
		"quorumta qu": "queue", "quorumta queue re": "release retry remove reroute resend", "quorumta queue list --sen": "--sender",
		"quorumta --ver": "--version", "quorumta cluster upgrade ": "status finish",
	} {
		script := `source "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _quorumta; echo ${COMPREPLY[*]}`
		args := append([]string{"-c", script, filepath.Join(dir, "bash-completion/completions/quorumta")}, strings.Split(line, " ")...)
		out, err := exec.CommandContext(t.Context(), "bash", args...).CombinedOutput()
		if got := strings.TrimSpace(string(out)); err != nil || got != want {
			t.Errorf("completions for %s = %q, want %q (error %v)", line, got, want, err)
		}
	}
}
