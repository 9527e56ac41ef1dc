package e2e

import (
	"context"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
)

func TestCordonAndReplicasCommands(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: "127.0.0.1:9", Edit: shortDrain})
	local := "--config=" + c.Nodes[0].Config
	must(t, "cluster", "wait", local)
	twice(t, "cluster", "cordon", "n1", local)
	twice(t, "cluster", "replicas", "5", local)
	if text := must(t, "cluster", "status", local); !strings.Contains(text, "target of 5 replicas") {
		t.Errorf("the status does not show the target:\n%s", text)
	}
	mustFail(t, 1, "can only be raised", "cluster", "replicas", "3", local)
	must(t, "cluster", "cordon", "n2", local)
	waitFor(t, "n3 to lead every shard", func(context.Context) bool {
		var status api.Status
		out, _, _ := command(t, "cluster", "status", "--json", local)
		decode(t, out, &status)
		return status.ReplicaCount == 5 && status.Nodes[0].Cordoned && len(status.Nodes[2].LeaderOf) == len(status.Shards)
	})
	if _, warning, status := command(t, "cluster", "cordon", "n3", local); status != 0 || !strings.Contains(warning, "n3 still leads shards") {
		t.Errorf("cordoning the last node: status %d and %q, want success and a warning", status, warning)
	}
	if err := testSubmit(c.Nodes[0].SMTP, "a@client.example", "b@else.example", "\r\nhello\r\n"); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "a delivery attempt", func(context.Context) bool { return strings.Contains(must(t, "queue", "list", local), "refused") })
	twice(t, "cluster", "uncordon", "n1", local)
}
