package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// expectMentions runs a command on a node. It must exit with the status, and print the text so many times.
func expectMentions(t *testing.T, n *harness.Node, line string, status int, text string, times int) {
	t.Helper()
	out, errs, got := command(t, append(strings.Fields(line), "--config", n.Config)...)
	if got != status || strings.Count(out+errs, text) != times {
		t.Fatalf("%s on %s exited with %d, want %d and %q %d times:\n%s%s", line, n.Name, got, status, text, times, out, errs)
	}
}

// A new defect needs force once. After that it stops nothing, and the status shows it until it is fixed.
func TestDefectsNeedForceOnce(t *testing.T) {
	t.Parallel()
	const mistyped = "with 172.16.0.0/12"
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: new(smtptest.NextHop).Start(t)})
	n1, n2 := c.Nodes[0], c.Nodes[1]
	eventually(t, n1, "apply")
	replaceIn(t, n1.Config, "loopback: [", "loopback: [172.0.0.0/8, ")
	for _, line := range []string{"check", "reload", "apply --check", "apply", "apply"} {
		expectMentions(t, n1, line, 1, mistyped, 1)
	}
	expectMentions(t, n1, "apply --force", 0, mistyped, 1)
	expectMentions(t, n2, "cluster status", 0, "DEFECT in the configuration of n1, n2, n3", 1)

	replaceIn(t, n2.Config, "F 2h 15m", "F 2h 14m")
	expectMentions(t, n2, "check", 0, mistyped, 1)
	eventually(t, n2, "apply")
	replaceIn(t, n2.Config, "172.0.0.0/8, ", "")
	eventually(t, n2, "apply")
	expectMentions(t, n1, "cluster status", 0, "DEFECT", 0)
	eventually(t, n1, "cluster", "config", "rollback")
	expectMentions(t, n1, "cluster status --json", 0, mistyped, 3)
}

// A useless line fails the command that applies its table, but only once, and the other lines take effect.
func TestUselessLineDoesNotHoldBackItsTable(t *testing.T) {
	t.Parallel()
	for name, nodes := range map[string]int{"standalone": 1, "cluster": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, harness.ClusterOptions{Nodes: nodes, Smarthost: new(smtptest.NextHop).Start(t)})
			first, last := c.Nodes[0], c.Nodes[nodes-1]
			table := besideConfig(first, "blocked")
			writeSecret(t, table, "old@spam.example\n")
			replaceIn(t, first.Config, "\nretry:\n", "\nlists: {blocked: {file: blocked}}\nretry:\n")
			replaceIn(t, first.Config, "    - {name: loopback,", "    - {name: listed, if: sender in lists.blocked, do: reject}\n    - {name: loopback,")
			eventually(t, first, "apply")

			const lines = "old@spam.example\n*@spam.example\nnew@spam.example\n"
			writeSecret(t, table, lines)
			expectMentions(t, first, "apply", 1, "blocked:2:", 1)
			expectMentions(t, first, "apply blocked", 1, "blocked:2:", 1)
			waitFor(t, "the table on "+last.Name, func(context.Context) bool {
				text, _ := os.ReadFile(besideConfig(last, "blocked"))
				return string(text) == lines
			})
			expectMentions(t, last, "cluster status", 0, "blocked:2:", 1)
			writeSecret(t, table, "first@spam.example\n"+lines)
			expectMentions(t, first, "apply blocked", 0, "hold back", 0)
		})
	}
}

// besideConfig returns the path of a file in a node's directory.
func besideConfig(n *harness.Node, name string) string {
	return filepath.Join(filepath.Dir(n.Config), name)
}

func TestFirstStartRefusesAnOpenRelay(t *testing.T) {
	t.Parallel()
	c, err := newCluster(t, harness.ClusterOptions{Binary: binary, Dir: filepath.Join(t.TempDir(), "cluster"), Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	n := c.Nodes[0]
	replaceIn(t, n.Config, "loopback: [", "loopback: [0.0.0.0/0, ")
	for _, line := range []string{"check", "check --force", "serve"} {
		expectMentions(t, n, line, 1, "is an open relay", 1)
	}
}
