package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/node/setup"
)

// wipe kills a node and deletes its data. With firstStart it puts back the file that init wrote, as
// configuration management would.
func wipe(t *testing.T, n *harness.Node, firstStart bool) {
	t.Helper()
	n.Kill()
	dir := filepath.Dir(n.Config)
	data := filepath.Join(dir, "data")
	var err error
	if firstStart {
		err = os.Rename(filepath.Join(data, setup.FirstStartFile), filepath.Join(dir, setup.FirstStartFile))
	}
	if err = errors.Join(err, os.RemoveAll(data)); err != nil {
		t.Fatal(err)
	}
}

// restart starts nodes and waits until all of them accept mail.
func restart(t *testing.T, nodes ...*harness.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for _, n := range nodes {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		if err := n.WaitReady(ctx); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitLog waits until the node has logged the text.
func awaitLog(t *testing.T, n *harness.Node, text string) {
	t.Helper()
	waitFor(t, n.Name+" to log "+text, func(context.Context) bool {
		count, _ := n.CountInLog(text)
		return count > 0
	})
}

func TestRebuiltNodeWaitsForQuorumAndRejoins(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3})
	n1, n2, n3 := tr.Cluster.Nodes[0], tr.Cluster.Nodes[1], tr.Cluster.Nodes[2]
	if _, err := tr.Load(t.Context(), load.Options{Sessions: 3, Count: 30}); err != nil {
		t.Fatal(err)
	}
	n1.Kill()
	wipe(t, n2, true)
	if err := n2.Start(); err != nil {
		t.Fatal(err)
	}
	awaitLog(t, n2, "waiting for the existing cluster to admit it")
	restart(t, n1)
	awaitLog(t, n2, "joined the cluster with an empty data directory")
	awaitMembership(t, n3.Config, 3, 3, 3)
	awaitVerdict(t, tr)
}

func TestSingleNodeThatLostItsDataNeedsTheOperator(t *testing.T) {
	t.Parallel()
	n := startCluster(t, harness.ClusterOptions{Nodes: 1}).Nodes[0]
	mustFail(t, 1, "already belongs to a cluster", "cluster", "bootstrap", "--config", n.Config)
	wipe(t, n, false)
	mustFail(t, 1, "quorumta cluster bootstrap", "serve", "--config", n.Config)
	must(t, "cluster", "bootstrap", "--config", n.Config)
	restart(t, n)
}

// After a CA rotation, the members of the grown cluster cannot complete a handshake with a first node that was
// rebuilt from its original files.
func TestRebuiltFirstNodeWaitsWhileMembersCall(t *testing.T) {
	t.Parallel()
	n1 := startCluster(t, harness.ClusterOptions{Nodes: 1}).Nodes[0]
	original, err := os.ReadFile(n1.Config) // the join adds the new member to the file
	if err != nil {
		t.Fatal(err)
	}
	join(t, n1, t.TempDir(), basePort(t, n1)+2)
	waitFor(t, "the CA to be rotated", func(context.Context) bool {
		_, _, status := command(t, "cluster", "certificate", "rotate", "--config", n1.Config)
		return status == 0
	})
	wipe(t, n1, true)
	if err := os.WriteFile(n1.Config, original, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := n1.Start(); err != nil {
		t.Fatal(err)
	}
	awaitLog(t, n1, "may be starting a second cluster")
	if err := testSubmit(n1.SMTP, "a@b.example", "c@sink.example", "Subject: x\r\n\r\nx\r\n"); err == nil {
		t.Error("the rebuilt node accepted a message")
	}
}

func TestBootstrapWithoutAMissingMember(t *testing.T) {
	t.Parallel()
	c, err := newCluster(t, harness.ClusterOptions{Nodes: 3, Binary: binary, Dir: filepath.Join(t.TempDir(), "cluster")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	if err := errors.Join(n1.Start(), n2.Start()); err != nil {
		t.Fatal(err)
	}
	awaitLog(t, n1, "waiting for n3")
	mustFail(t, 1, "majority", "cluster", "bootstrap", "--config", n1.Config, "--without", "n2,n3")
	mustFail(t, 1, "must not be this node", "cluster", "bootstrap", "--config", n1.Config, "--without", "n1")
	must(t, "cluster", "bootstrap", "--config", n1.Config, "--without", "n3")
	n1.Kill()
	restart(t, n1)
	restart(t, n3)
	awaitMembership(t, n1.Config, 3, 3, 3)
}

func TestBackupRestoredAgainOnOneNodeDoesNotStart(t *testing.T) {
	t.Parallel()
	old := startCluster(t, harness.ClusterOptions{Nodes: 1})
	file := filepath.Join(t.TempDir(), "backup")
	must(t, "cluster", "backup", file, "--config", old.Nodes[0].Config)
	c := startPreparedCluster(t, harness.ClusterOptions{Nodes: 3}, func(t *testing.T, dir string) {
		for _, name := range []string{"n1", "n2", "n3"} {
			must(t, "cluster", "restore", file, "--config", filepath.Join(dir, name, "quorumta.yaml"))
		}
	})
	n2 := c.Nodes[1]
	wipe(t, n2, true)
	must(t, "cluster", "restore", file, "--config", n2.Config)
	mustFail(t, 1, "quorumta cluster rejoin", "serve", "--config", n2.Config)
}

func TestReturningNodeAcceptsAMemberThatJoinedMeanwhile(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3})
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	awaitMembership(t, n1.Config, 3, 3, 3)
	n3.Kill()
	n4 := join(t, n1, t.TempDir(), basePort(t, n1)+4)
	waitFor(t, "n1 to be removable", func(context.Context) bool {
		_, _, status := command(t, "cluster", "remove", "n1", "--wait", "0", "--config", n2.Config)
		return status == 0
	})
	waitFor(t, "n4 to replace n1 in the first three shards", func(context.Context) bool {
		var s shardStatus
		decode(t, must(t, "cluster", "status", "--json", "--config", n2.Config), &s)
		for _, shard := range s.Shards[:3] {
			for _, r := range shard.Replicas {
				if r.Node == "n1" || !r.Voter || len(shard.Replicas) != 3 {
					return false
				}
			}
		}
		return true
	})
	n1.Kill()
	n2.Kill()
	restart(t, n3)
	waitFor(t, "n4 to accept mail", func(context.Context) bool {
		return testSubmit(n4.smtp, "a@b.example", "c@sink.example", "Subject: x\r\n\r\nx\r\n") == nil
	})
}

func TestClusterThatLostItsCAKeyCanGrowAgain(t *testing.T) {
	t.Parallel()
	n1 := startCluster(t, harness.ClusterOptions{Nodes: 1, Edit: shortDrain}).Nodes[0]
	dir, port := t.TempDir(), basePort(t, n1)
	n2 := join(t, n1, dir, port+2, "--without-ca-key")
	n3 := join(t, n1, dir, port+3, "--without-ca-key")
	awaitMembership(t, n1.Config, 3, 3, 3)
	member := &harness.Node{Config: n2.config}
	apply := func() []string {
		token := strings.TrimSpace(must(t, "cluster", "token", "--config", n2.config))
		return []string{"init", "--join", clusterAddress(t, member), "--token", token, "--dir", t.TempDir(), "--port", "1"}
	}
	mustFail(t, 1, "use --join "+clusterAddress(t, n1), apply()...)
	n1.Kill()
	must(t, "cluster", "remove", "n1", "--config", n2.config)
	mustFail(t, 1, "quorumta cluster certificate rotate", apply()...)
	if _, warnings, _ := command(t, "cluster", "token", "--config", n2.config); !strings.Contains(warnings, "no running member has the CA key") {
		t.Errorf("cluster token printed %q, want a warning that the token is unusable", warnings)
	}
	must(t, "cluster", "certificate", "rotate", "--config", n2.config)
	join(t, member, t.TempDir(), port+4)
	awaitMembership(t, n2.config, 3, 3, 3)
	if out := must(t, "cluster", "certificate", "install", "--config", n2.config); !strings.Contains(out, "ca.key") {
		t.Errorf("certificate install printed %q, want the new CA's key among the files", out)
	}
	if out := must(t, "cluster", "remove", "n3", "--config", n3.config); !strings.Contains(out, "n3 has left") {
		t.Errorf("cluster remove on the leaving node printed %q, want that it has left", out)
	}
}
