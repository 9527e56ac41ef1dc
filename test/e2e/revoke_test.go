package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// The user has only a password for the web UI. Every node either knows that she is blocked, or is named.
func TestRevocationNamesUnconfirmedNodes(t *testing.T) {
	t.Parallel()
	people := filepath.Join(t.TempDir(), "people")
	writeSecret(t, people, "lena:{SHA256}K7gNU3sdo+OL0wNhqoVWhr3g6s1xYv72ol/pe/Unols=\n")
	nodes := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: testenv.ReserveAddress(t).String(), Edit: func(_ string, config []byte) []byte {
		return fmt.Appendf(config, "\nweb: {listen: %q, tls: \"off\", passwords: %q, roles: {viewer: [lena]}}\n", testenv.ReserveAddress(t), people)
	}}).Nodes
	eventually(t, nodes[0], "audit", "--cursor-file", filepath.Join(t.TempDir(), "cursor")) // waits for the format version
	nodes[2].Kill()
	eventually(t, nodes[0], "cluster", "token") // waits for a leader
	for range 2 {
		_, notes, status := command(t, "cluster", "access", "revoke", "lena", "--ensure", "--config", nodes[0].Config)
		if status != 0 || !strings.Contains(notes, "access through n3, which has not confirmed") {
			t.Errorf("revoke: status %d, %s; want n3 named", status, notes)
		}
		for _, n := range nodes[:2] {
			blocked := strings.Contains(must(t, "cluster", "access", "list", "--config", n.Config), "logins blocked")
			if !blocked && !strings.Contains(notes, "access through "+n.Name) {
				t.Errorf("%s has not blocked the name, and is not named in %s", n.Name, notes)
			}
		}
	}
	restart(t, nodes[2])
	waitFor(t, "all nodes to confirm", func(context.Context) bool {
		_, notes, status := command(t, "cluster", "access", "revoke", "lena", "--ensure", "--config", nodes[0].Config)
		return status == 0 && notes == ""
	})
	if list := must(t, "cluster", "access", "list", "--config", nodes[2].Config); !strings.Contains(list, "logins blocked") {
		t.Errorf("n3 has confirmed, but lists %s", list)
	}
}
