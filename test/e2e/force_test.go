package e2e

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
)

// An operator action that would stop all mail is rejected unless it is forced. Commands that need a quorum
// report when there is none.
func TestActionsThatStopAllMailRequireForce(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3})
	config := c.Nodes[0].Config
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	shut := filepath.Join(t.TempDir(), "shut.yaml")
	closed := replaceOnce(t, string(text), "client.ip in nets.loopback, do: accept", "client.ip in nets.loopback, do: reject")
	if err := os.WriteFile(shut, []byte(closed), 0o600); err != nil {
		t.Fatal(err)
	}
	mustFail(t, 1, "use --accept stop-all-mail", "cluster", "config", "push", shut, "--config", config)
	if all := must(t, "cluster", "config", "list", "--config", config); strings.Contains(all, "\n1 ") {
		t.Errorf("the rejected configuration was pushed: %s", all)
	}
	must(t, "cluster", "config", "push", shut, "--force", "--config", config)

	c.Nodes[1].Kill()
	waitFor(t, "n2 to be reported as down", func(context.Context) bool {
		s := status(t, config)
		return !slices.ContainsFunc(s.Nodes, func(n api.Node) bool { return n.Name == "n2" && n.Alive })
	})
	mustFail(t, 1, "start n2 first, or use --force", "cluster", "drain", "n3", "--wait", "0", "--config", config)
	if out := must(t, "cluster", "status", "--config", config); strings.Contains(out, "draining") {
		t.Errorf("the node is draining although the command was rejected: %s", out)
	}
	must(t, "cluster", "drain", "n3", "--force", "--config", config)
	waitFor(t, "the loss of quorum to be reported", func(context.Context) bool {
		_, output, status := command(t, "queue", "count", "--config", config)
		return status == 75 && strings.Contains(output, "no reachable leader: 1 2 3")
	})
	mustFail(t, 75, "the state of these shards is unknown, because they have no reachable leader: 1 2 3", "queue", "list", "--config", config)
}
