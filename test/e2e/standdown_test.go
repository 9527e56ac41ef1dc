package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/bench/sink"
	"quorumta/cluster/store"
)

// awaitStandDown waits until the status of each node says what to run, and checks that it refuses mail.
func awaitStandDown(t *testing.T, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		waitFor(t, n.Name+" to stand down", func(context.Context) bool {
			out, _, _ := command(t, "cluster", "status", "--config", n.Config)
			verdict, _, _ := strings.Cut(out, "\n")
			return strings.Contains(verdict, "stood down") && strings.Contains(verdict, "quorumta cluster rejoin")
		})
	}
	for _, n := range nodes {
		waitFor(t, n.Name+" to greet with 421", func(context.Context) bool {
			err := testSubmit(n.SMTP, "a@b.example", "c@sink.example", "X-Bench-ID: old\r\n\r\nx\r\n")
			if err == nil {
				t.Fatalf("%s accepted a message after it had stood down", n.Name)
			}
			return strings.HasPrefix(err.Error(), "421")
		})
	}
}

// The nodes acknowledge across zones, and the old ones have a fallback queue.
func TestOldNodesStandDownAfterRecovery(t *testing.T) {
	t.Parallel()
	const count = 10
	tr := startEditedWithDeferredMail(t, count, func(node string, config []byte) []byte {
		zone := map[string]string{"n1": "large", "n2": "large", "n3": "small"}[node]
		text := replaceOnce(t, string(config), "\ncluster:\n", "\ncluster:\n  acknowledge: zones\n  zone: "+zone+"\n")
		if zone == "large" {
			text = replaceOnce(t, text, "tls: offer,", "tls: offer, fallback_queue: loopback,")
		}
		return []byte(text)
	})
	old, survivor := tr.Cluster.Nodes[:2], tr.Cluster.Nodes[2]
	checkReplicasEqual(t, "--config", survivor.Config)
	survivor.Kill()
	before := fileDigests(t, dataOf(survivor))
	mustFail(t, 1, "still answers with a quorum", "recover", "--config", survivor.Config, "--i-know-what-may-be-lost")
	if !maps.Equal(before, fileDigests(t, dataOf(survivor))) {
		t.Error("the refused recovery changed the data")
	}

	tr.Cluster.Kill()
	if said := must(t, "recover", "--config", survivor.Config, "--i-know-what-may-be-lost"); !strings.Contains(said,
		"quorumta cluster rejoin on each other node (n1, n2)") {
		t.Errorf("recover printed %s, want the next steps", said)
	}
	if err := tr.Sink.SetMode(sink.Mode{}); err != nil {
		t.Fatal(err)
	}
	restart(t, survivor)
	if err := testSubmit(survivor.SMTP, "a@b.example", "c@sink.example", "X-Bench-ID: new\r\n\r\nx\r\n"); err != nil {
		t.Fatalf("the recovered node accepts no mail in one zone: %v", err)
	}
	if s := status(t, survivor.Config); s.Nodes[0].Silent || !s.Nodes[0].AwaitsSecondZone {
		t.Errorf("the recovered node reports %+v, want it to await a second zone and not to be silent", s.Nodes[0].LocalStatus)
	}
	mustFail(t, 1, "already been recovered on n3", "recover", "--config", old[0].Config, "--i-know-what-may-be-lost")
	must(t, "queue", "release", "--restored", "--config", survivor.Config)
	must(t, "queue", "retry", "--all", "--config", survivor.Config)
	awaitArrivals(t, tr.Sink, count+1)

	for _, n := range old {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	awaitStandDown(t, old...)
	mustFail(t, 1, "Run quorumta cluster rejoin on n1", "queue", "retry", "--all", "--config", old[0].Config)
	mustFail(t, 1, "Run quorumta cluster rejoin on n1", "cluster", "survive", "--for", "1h", "--config", old[0].Config)
	if err := old[0].Stop(t.Context()); err != nil {
		t.Errorf("a node that has stood down does not stop cleanly: %v", err)
	}

	// The second zone ends the exception.
	for i := range 2 {
		join(t, survivor, filepath.Join(t.TempDir(), "joined"), basePort(t, old[0])+8+i, "--zone", "large")
	}
	waitFor(t, "acknowledgments to span two zones", func(context.Context) bool {
		return !slices.ContainsFunc(status(t, survivor.Config).Nodes, func(n api.Node) bool { return !n.Alive || n.AwaitsSecondZone })
	})

	survivor.Kill()
	if err := old[0].Start(); err != nil {
		t.Fatal(err)
	}
	awaitStandDown(t, old[0])
	awaitArrivals(t, tr.Sink, count+1)
}

func TestRestoredClusterIsSilentUntilItIsUsed(t *testing.T) {
	t.Parallel()
	var beats [3]atomic.Int32
	monitor := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { beats[r.URL.Path[len("/n")]-'1'].Add(1) }))
	defer monitor.Close()
	tr := startTrial(t, harness.TrialOptions{Nodes: 1})
	file := filepath.Join(t.TempDir(), "backup")
	must(t, "cluster", "backup", file, "--config", tr.Cluster.Nodes[0].Config)
	tr.Cluster.Kill()

	c, err := newCluster(t, harness.ClusterOptions{
		Binary: binary, Dir: filepath.Join(t.TempDir(), "cluster"), Nodes: 3, Smarthost: tr.Sink.Address(),
		Edit: func(_ string, config []byte) []byte {
			return append(config, "alerts: {heartbeat: {url_file: beat.url}}\n"...)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	for _, n := range c.Nodes {
		if err := os.WriteFile(filepath.Join(filepath.Dir(n.Config), "beat.url"), fmt.Appendf(nil, "%s/%s", monitor.URL, n.Name), 0o600); err != nil {
			t.Fatal(err)
		}
		must(t, "cluster", "restore", file, "--config", n.Config)
	}
	restart(t, c.Nodes...)
	first := c.Nodes[0]
	if err := testSubmit(first.SMTP, "a@b.example", "c@sink.example", "X-Bench-ID: local\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	awaitArrivals(t, tr.Sink, 1)
	c.Kill()
	restart(t, c.Nodes...)
	if said := must(t, "cluster", "status", "--config", first.Config); !strings.Contains(said, "This restored cluster is silent") {
		t.Errorf("cluster status printed %s, want a note about the silence", said)
	}
	for i := range beats {
		if beats[i].Load() > 0 {
			t.Errorf("n%d sent a heartbeat before the cluster was used", i+1)
		}
	}

	must(t, "queue", "release", "--restored", "--config", first.Config)
	waitFor(t, "a heartbeat from each node", func(context.Context) bool { return min(beats[0].Load(), beats[1].Load(), beats[2].Load()) > 0 })
	c.Kill()
	restart(t, c.Nodes...)
	if s := status(t, first.Config); len(s.RecoveryNotes()) > 0 {
		t.Errorf("the status after a restart has the notes %q, want none", s.RecoveryNotes())
	}
}

func TestRecoveredNodeImportsItsSetAsideMail(t *testing.T) {
	t.Parallel()
	const count = 3
	source := startWithDeferredMail(t, count)
	checkReplicasEqual(t, "--config", source.Cluster.Nodes[0].Config)
	source.Cluster.Kill()
	n := startCluster(t, harness.ClusterOptions{Nodes: 1}).Nodes[0]
	n.Kill()
	aside := filepath.Join(dataOf(n), store.AsideDir)
	if err := errors.Join(os.MkdirAll(aside, 0o700), os.Rename(dataOf(source.Cluster.Nodes[0]), filepath.Join(aside, store.AsidePrefix+"1"))); err != nil {
		t.Fatal(err)
	}
	must(t, "recover", "--config", n.Config, "--i-know-what-may-be-lost")
	restart(t, n)
	awaitRestored(t, n.Config, count)
}
