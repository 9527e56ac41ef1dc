package e2e

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"quorumta/bench/harness"
	"quorumta/bench/sink"
)

// A node holds the only copy of a message when its data is moved aside so that it can rejoin.
func TestRejoinKeepsFallbackMail(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3, Sink: sink.Mode{Action: sink.Defer}, Edit: func(_ string, config []byte) []byte {
		return []byte(replaceOnce(t, string(config), "{name: mx, ", "{name: mx, fallback_queue: loopback, "))
	}})
	n, others := tr.Cluster.Nodes[0], tr.Cluster.Nodes[1:]
	checkReplicasEqual(t, "--config", n.Config)
	waitFor(t, "the node to save the suspensions", func(context.Context) bool {
		_, err := os.Stat(filepath.Join(dataOf(n), "fallback", "cluster.json"))
		return err == nil
	})
	for _, other := range others {
		other.Kill()
	}
	waitFor(t, "the loss of quorum", func(context.Context) bool { return probeStatus(n, "/readyz") == http.StatusServiceUnavailable })
	if err := testSubmit(n.SMTP, "a@b.example", "c@sink.example", "X-Bench-ID: ups\r\n\r\nOn battery.\r\n"); err != nil {
		t.Fatal(err)
	}
	n.Kill()
	if err := tr.Sink.SetMode(sink.Mode{}); err != nil {
		t.Fatal(err)
	}
	restart(t, others...)

	mustFail(t, 1, "cluster rejoin", "cluster", "join", "--config", n.Config)
	if err := os.Rename(dataOf(n), dataOf(n)+".old"); err != nil { // a directory that was moved aside by hand counts too
		t.Fatal(err)
	}
	must(t, "cluster", "rejoin", "--wait", "1m", "--config", n.Config)
	restart(t, n)
	awaitRestored(t, n.Config, 1)
	must(t, "queue", "release", "--restored", "--config", n.Config)
	awaitArrivals(t, tr.Sink, 1)
}
