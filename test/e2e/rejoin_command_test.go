package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/bench/sink"
)

// stepBlocks returns the fenced blocks in the numbered steps under a heading of backup.md.
func stepBlocks(t *testing.T, heading string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile("../../docs/backup.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, m := range regexp.MustCompile("(?ms)^   ```sh\n(.*?)^   ```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, m[1])
	}
	return blocks
}

// followRejoinProcedures rejoins a running node and then recovers the cluster, as the manual says.
func (w *world) followRejoinProcedures() {
	w.t.Helper()
	const crash = "kill -9 $(cat /run/quorumta/pid); while kill -0 $(cat /run/quorumta/pid); do sleep 0.1; done 2>/dev/null"
	id := w.awaitOutput("swaks --server 10.0.0.1 --from me@corp.example --to ann@slow.example", `queued as (\w+)`)[1]
	w.runOn("mx3", stepBlocks(w.t, "One node was rolled back")[0]+"quorumta cluster wait")
	for _, name := range []string{"mx1", "mx2", "mx3"} {
		w.runOn(name, crash)
	}
	steps := stepBlocks(w.t, "Disaster recovery")
	if len(steps) != 3 {
		w.t.Fatalf("disaster recovery has %d steps, want 3", len(steps))
	}
	w.runOn("mx1", steps[0])
	w.runOn("mx2", steps[1])
	w.runOn("mx3", steps[1])
	w.awaitNodes()
	w.awaitOutput("quorumta queue list", id+`.*restored`)
	w.runOn("mx1", steps[2]+"quorumta queue reroute "+id+" --host mail.corp.example; quorumta queue retry "+id)
	w.awaitOutput("quorumta search is:delivered", id)
}

// The survivor has none of the mail. The disk that rejoins first shows a message as delivered, and an older disk still has
// it queued.
func TestRejoinAfterRecoverySendsNothingTwice(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3, Sink: sink.Mode{Action: sink.Defer}, Edit: shortDrain})
	newer, older, survivor := tr.Cluster.Nodes[0], tr.Cluster.Nodes[1], tr.Cluster.Nodes[2]
	awaitMembership(t, newer.Config, 3, 3, 3)
	survivor.Kill()
	for _, sender := range []string{"sent", "waiting"} {
		waitFor(t, "a message to be accepted", func(context.Context) bool {
			return testSubmit(newer.SMTP, sender+"@b.example", "c@sink.example", fmt.Sprintf("X-Bench-ID: %s\r\n\r\nx\r\n", sender)) == nil
		})
	}
	older.Kill()
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	if err := errors.Join(os.RemoveAll(filepath.Join(dataOf(older), "ballast")), os.CopyFS(snapshot, os.DirFS(dataOf(older)))); err != nil {
		t.Fatal(err)
	}
	restart(t, older)
	if err := tr.Sink.SetMode(sink.Mode{Action: sink.Defer, Sender: "waiting@b.example"}); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "one message to be delivered", func(context.Context) bool {
		command(t, "queue", "retry", "--all", "--config", newer.Config)
		var c harness.QueueCount
		return tr.Sink.Stats().Messages == 1 && newer.Query(t.Context(), &c, "queue", "count") == nil && c.Total == 1
	})
	older.Kill()
	if err := errors.Join(os.RemoveAll(dataOf(older)), os.Rename(snapshot, dataOf(older))); err != nil {
		t.Fatal(err)
	}

	must(t, "recover", "--config", survivor.Config, "--i-know-what-may-be-lost")
	restart(t, survivor)
	mustFail(t, 1, "nothing was changed", "cluster", "rejoin", "--wait", "0s", "--config", survivor.Config)
	for _, n := range []*harness.Node{newer, newer, older} { // the first is still running, and its command is repeated
		must(t, "cluster", "rejoin", "--config", n.Config)
	}
	waitFor(t, "the old process to exit", func(context.Context) bool { return !newer.IsRunning() })
	restart(t, newer, older)
	awaitRestored(t, survivor.Config, 1)
	if err := tr.Sink.SetMode(sink.Mode{}); err != nil {
		t.Fatal(err)
	}
	must(t, "queue", "release", "--restored", "--config", survivor.Config)
	awaitArrivals(t, tr.Sink, 2)
	awaitMembership(t, survivor.Config, 3, 3, 3)
}

func TestRejoinNeedsAQuorumWithoutTheNode(t *testing.T) {
	t.Parallel()
	tr := startEditedWithDeferredMail(t, 3, shortDrain)
	n1, n2, n3 := tr.Cluster.Nodes[0], tr.Cluster.Nodes[1], tr.Cluster.Nodes[2]
	n2.Kill() // n3 still takes it for alive
	mustFail(t, 1, "no quorum without n1", "cluster", "rejoin", "--wait", "0s", "--config", n1.Config)
	if !n1.IsRunning() {
		t.Fatal("the refused command has stopped the node")
	}
	n1.Kill()
	before := fileDigests(t, dataOf(n1))
	mustFail(t, 1, "no quorum without n1", "cluster", "rejoin", "--wait", "0s", "--config", n1.Config)
	if !maps.Equal(before, fileDigests(t, dataOf(n1))) {
		t.Error("the refused command has changed the data")
	}
	restart(t, n2)
	var done struct {
		OldData string `json:"old_data"`
	}
	decode(t, must(t, "cluster", "rejoin", "--wait", "1m", "--json", "--config", n1.Config), &done)
	after := fileDigests(t, done.OldData)
	for path, digest := range before {
		if after[done.OldData+strings.TrimPrefix(path, dataOf(n1))] != digest {
			t.Errorf("%s is not in %s unchanged", path, done.OldData)
		}
	}
	restart(t, n1)
	awaitMembership(t, n3.Config, 3, 3, 3)
	awaitDeferredCount(t, tr, 3)
}

func TestFirstNodeListsTheMembersThatJoin(t *testing.T) {
	t.Parallel()
	first := startCluster(t, harness.ClusterOptions{Nodes: 1}).Nodes[0]
	join(t, first, t.TempDir(), basePort(t, first)+2)
	waitFor(t, "the first node to list the second", func(context.Context) bool { return loadConfig(t, first.Config).Cluster.Members["n2"] != "" })
}
