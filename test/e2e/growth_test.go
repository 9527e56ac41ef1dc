package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"quorumta/bench/harness"
)

// A cluster that grows from one node reports its single copies until it has three nodes. Its first node can then be
// replaced through any other.
func TestGrownClusterHasNoSpecialNode(t *testing.T) {
	t.Parallel()
	n1 := startCluster(t, harness.ClusterOptions{Nodes: 1, Edit: shortDrain}).Nodes[0]
	port := basePort(t, n1)
	admit := func(member string, offset int, flags ...string) (config string, warned bool) {
		t.Helper()
		token := strings.TrimSpace(must(t, "cluster", "token", "--config", member))
		args := []string{
			"init", "--join", clusterAddress(t, &harness.Node{Config: member}), "--token", token,
			"--dir", t.TempDir(), "--port", strconv.Itoa(port + offset), "--json",
		}
		out, warnings, status := command(t, append(args, flags...)...)
		if status != 0 {
			t.Fatalf("init --join %v: %s", flags, warnings)
		}
		var admitted struct{ Config string }
		decode(t, out, &admitted)
		return admitted.Config, strings.Contains(warnings, "only one copy")
	}
	awaitAlert := func(config, name string, want bool) {
		t.Helper()
		waitFor(t, "the alert "+name+" to change", func(context.Context) bool {
			out, _, status := command(t, "cluster", "status", "--config", config, "--json")
			return status == 0 && strings.Contains(out, name) == want
		})
	}

	n2, warned := admit(n1.Config, 2)
	if !warned {
		t.Error("the second node joined without a warning about single copies")
	}
	serve(t, n2)
	awaitAlert(n2, "QuorumtaSingleCopy", true)
	n3, warned := admit(n2, 3)
	if warned {
		t.Error("the third node got a warning about single copies")
	}
	serve(t, n3)
	awaitMembership(t, n1.Config, 3, 3, 3)
	awaitAlert(n2, "QuorumtaSingleCopy", false)

	n1.Kill()
	awaitAlert(n3, "QuorumtaNodeDown", true)
	replacement, _ := admit(n3, 4, "--name", "n1")
	serve(t, replacement)
	must(t, "cluster", "wait", "--config", n2)
	witness, _ := admit(replacement, 5, "--witness")
	if _, err := os.Stat(filepath.Join(filepath.Dir(witness), "ca.key")); err == nil {
		t.Error("the witness has the CA key")
	}
}
