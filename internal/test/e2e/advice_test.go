package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/proc"
	"quorumta/internal/test/nexthop"
)

// Advice follows edits of settings, and never blocks them. Updates of tables and reloads do not repeat it.
func TestAdviceFollowsEditsOfSettings(t *testing.T) {
	t.Parallel()
	node := startCluster(t, proc.Options{Nodes: 1, Smarthost: new(nexthop.Server).Start(t)}).Nodes[0]
	expect := func(line string, want bool) {
		t.Helper()
		stdout, stderr, code := command(t, append(strings.Fields(line), "--config", node.Config)...)
		if code != 0 || strings.Contains(stderr, "retry rule late is never used") != want {
			t.Fatalf("%s: status %d, want 0 with advice: %v\n%s%s", line, code, want, stdout, stderr)
		}
	}
	table := filepath.Join(filepath.Dir(node.Config), "senders")
	writeSecret(t, table, "a.example OK\n")
	replaceIn(t, node.Config, "\nretry:\n", "\nlookups: [{name: senders, file: senders}]\nretry:\n"+
		"  - {name: all, if: 'sender != \"\"', steps: [F 4d 1h]}\n  - {name: late, if: 'sender != \"\"', steps: []}\n")
	expect("check", true)
	expect("apply --check", true)
	expect("apply", true)
	expect("reload", false)
	expect("apply senders", false)
	writeSecret(t, table, "b.example OK\n")
	expect("apply", false)
}
