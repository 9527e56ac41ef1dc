package e2e

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/bench/sink"
)

// probeStatus returns the HTTP status of one of a node's probes, or 0.
func probeStatus(n *harness.Node, path string) int {
	response, err := http.Get("http://" + n.Metrics + path)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

func withFallbackQueue(_ string, config []byte) []byte {
	return bytes.Replace(config, []byte("{name: mx, "), []byte("{name: mx, fallback_queue: loopback, "), 1)
}

// Each node accepts mail while it is alone. One is then removed and imported, and the other one recovered.
func TestNoCommandDiscardsFallbackMail(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3, Sink: sink.Mode{Action: sink.Defer}, Edit: withFallbackQueue})
	recovered, other, removed := tr.Cluster.Nodes[0], tr.Cluster.Nodes[1], tr.Cluster.Nodes[2]
	for _, n := range tr.Cluster.Nodes { // a new cluster accepts mail before it has committed its membership
		waitFor(t, "the first committed cluster map", func(ctx context.Context) bool {
			var status api.Status
			return n.Query(ctx, &status, "cluster", "status") == nil && status.MapVersion > 0
		})
	}
	checkReplicasEqual(t, "--config", recovered.Config)
	sendAlone := func(n *harness.Node) {
		waitFor(t, "the loss of quorum", func(context.Context) bool { return probeStatus(n, "/readyz") == http.StatusServiceUnavailable })
		if got := probeStatus(n, "/readyz?fallback"); got != http.StatusOK {
			t.Errorf("/readyz?fallback returned %d", got)
		}
		for _, lines := range []int{1, 20_000} {
			text := fmt.Sprintf("X-Bench-ID: %s-%d\r\n\r\n%s", n.Name, lines, strings.Repeat("a line of the body of the message\r\n", lines))
			if err := testSubmit(n.SMTP, "a@b.example", "c@sink.example", text); err != nil {
				t.Fatal(err)
			}
		}
		if out, _, _ := command(t, "cluster", "status", "--config", n.Config); !strings.Contains(out, "(messages: 2)") {
			t.Errorf("cluster status does not count the fallback queue: %s", out)
		}
		n.Kill()
	}
	recovered.Kill()
	other.Kill()
	sendAlone(removed)

	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	restart(t, recovered)
	if _, warning, status := command(t, "cluster", "remove", removed.Name, "--force", "--config", recovered.Config); status != 0 ||
		!strings.Contains(warning, "queue import") {
		t.Fatalf("cluster remove exited with %d and printed %q, want advice to import", status, warning)
	}
	mustFail(t, 1, "its fallback queue holds mail", "serve", "--config", removed.Config)
	other.Kill()
	sendAlone(recovered)

	if err := tr.Sink.SetMode(sink.Mode{}); err != nil {
		t.Fatal(err)
	}
	must(t, "recover", "--config", recovered.Config, "--i-know-what-may-be-lost")
	restart(t, recovered)
	awaitArrivals(t, tr.Sink, 2)
	for range 2 {
		must(t, "queue", "import", dataOf(removed), "--config", recovered.Config)
	}
	awaitRestored(t, recovered.Config, 2)
	must(t, "queue", "release", "--restored", "--config", recovered.Config)
	awaitArrivals(t, tr.Sink, 4)
}
