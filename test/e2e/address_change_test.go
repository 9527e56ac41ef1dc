package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
)

// changeAddress changes the host of n's cluster and admin addresses in the configuration files of the given
// nodes.
func changeAddress(t *testing.T, n *harness.Node, host string, files ...*harness.Node) {
	t.Helper()
	for _, file := range files {
		text, err := os.ReadFile(file.Config)
		if err != nil {
			t.Fatal(err)
		}
		to := string(text)
		for _, address := range []string{n.Cluster, n.Admin} {
			to = strings.ReplaceAll(to, address, strings.Replace(address, "127.0.0.1:", host+":", 1))
		}
		if err := os.WriteFile(file.Config, []byte(to), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// The other nodes find a node whose address changed only in its own file. Nodes also find each other after all
// have moved. Admin clients accept the certificates at the new addresses.
func TestNodesCanChangeAddress(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3})
	credentials := filepath.Join(filepath.Dir(filepath.Dir(c.Nodes[0].Config)), "admin")
	found := func(hosts ...string) {
		t.Helper()
		for i, host := range hosts {
			waitFor(t, c.Nodes[i].Name+" at "+host, func(context.Context) bool {
				admin := strings.Replace(c.Nodes[i].Admin, "127.0.0.1:", host+":", 1)
				out, _, status := command(t, "cluster", "status", "--json", "--admin", admin, "--credentials", credentials)
				if status != 0 {
					return false
				}
				var s api.Status
				decode(t, out, &s)
				for j, n := range s.Nodes {
					if !n.Alive || !strings.HasPrefix(n.Address, hosts[j]+":") {
						return false
					}
				}
				return len(s.Nodes) == len(hosts)
			})
		}
	}
	start := func(nodes ...*harness.Node) {
		t.Helper()
		for _, n := range nodes {
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
		}
	}
	c.Nodes[1].Kill()
	changeAddress(t, c.Nodes[1], "127.0.0.2", c.Nodes[1])
	start(c.Nodes[1])
	found("127.0.0.1", "127.0.0.2", "127.0.0.1")

	c.Kill()
	changeAddress(t, c.Nodes[0], "127.0.0.11", c.Nodes...)
	changeAddress(t, c.Nodes[1], "127.0.0.2", c.Nodes...)
	changeAddress(t, c.Nodes[2], "127.0.0.13", c.Nodes...)
	start(c.Nodes...)
	found("127.0.0.11", "127.0.0.2", "127.0.0.13")
}
