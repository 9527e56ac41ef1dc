package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/internal/testenv"
)

// command runs quorumta and returns its output and exit status.
func command(t *testing.T, args ...string) (stdout, stderr string, status int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, args...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// must runs quorumta, requires success, and returns its standard output.
func must(t *testing.T, args ...string) string {
	t.Helper()
	out, errs, status := command(t, args...)
	if status != 0 {
		t.Fatalf("%v: status %d: %s%s", args, status, errs, out)
	}
	return out
}

// mustFail runs quorumta and requires the given exit status and text on standard error.
func mustFail(t *testing.T, status int, words string, args ...string) {
	t.Helper()
	_, errs, got := command(t, args...)
	if got != status || !strings.Contains(errs, words) {
		t.Errorf("%v: status %d, want %d with %q: %s", args, got, status, words, errs)
	}
}

// joinedNode is a node process that the test started outside of a harness.Cluster, usually one that joined later.
type joinedNode struct {
	name, config, smtp string
	cmd                *exec.Cmd
	log                bytes.Buffer
}

// serve runs a node with the configuration until it is stopped or the test ends.
func serve(t *testing.T, config string) *joinedNode {
	t.Helper()
	testenv.SkipIfShort(t, "starts a node")
	g := &joinedNode{name: filepath.Base(filepath.Dir(config)), config: config}
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(text), "listeners:")
	_, after, _ = strings.Cut(after, `address: "`)
	g.smtp, _, _ = strings.Cut(after, `"`)
	g.cmd = exec.Command(binary, "serve", "--config", config)
	g.cmd.Stderr = &g.log
	g.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := g.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = g.cmd.Process.Kill()
		_ = g.cmd.Wait()
		if t.Failed() {
			text := g.log.String()
			t.Logf("%s:\n%s", g.name, text[max(0, len(text)-4000):])
		}
	})
	return g
}

// join adds a new node to the cluster through member, and runs it.
func join(t *testing.T, member *harness.Node, dir string, port int, flags ...string) *joinedNode {
	t.Helper()
	token := strings.TrimSpace(must(t, "cluster", "token", "--config", member.Config))
	var admitted struct {
		Config string `json:"config"`
	}
	args := []string{"init", "--join", clusterAddress(t, member), "--token", token, "--dir", dir, "--port", strconv.Itoa(port), "--json"}
	decode(t, must(t, append(args, flags...)...), &admitted)
	return serve(t, admitted.Config)
}

func decode(t *testing.T, text string, into any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), into); err != nil {
		t.Fatalf("cannot decode JSON: %v in %s", err, text)
	}
}

// clusterAddress returns the address of the node's cluster port.
func clusterAddress(t *testing.T, n *harness.Node) string {
	t.Helper()
	text, err := os.ReadFile(n.Config)
	if err != nil {
		t.Fatal(err)
	}
	_, after, ok := strings.Cut(string(text), `listen: "`)
	address, _, ok2 := strings.Cut(after, `"`)
	if !ok || !ok2 {
		t.Fatal("no cluster.listen in " + n.Config)
	}
	return address
}

// basePort returns the --port value from which the ports of a single-host cluster are derived.
func basePort(t *testing.T, first *harness.Node) int {
	t.Helper()
	address := clusterAddress(t, first)
	port, err := strconv.Atoi(address[strings.LastIndexByte(address, ':')+1:])
	if err != nil {
		t.Fatal(err)
	}
	return port - 1
}

// shardStatus is the node and shard part of "cluster status --json".
type shardStatus struct {
	Nodes []struct {
		Name string `json:"name"`
	} `json:"nodes"`
	Shards []struct {
		ID       int    `json:"id"`
		Leader   string `json:"leader"`
		Replicas []struct {
			Node  string `json:"node"`
			Voter bool   `json:"voter"`
		} `json:"replicas"`
		Retiring bool `json:"retiring"`
	} `json:"shards"`
}

// awaitMembership waits until the cluster has the given numbers of members and active shards, and each shard
// has a leader and exactly that many replicas, all voters.
func awaitMembership(t *testing.T, config string, members, count, voters int) {
	t.Helper()
	var last string
	defer func() {
		if t.Failed() {
			t.Log(last)
		}
	}()
	waitFor(t, fmt.Sprintf("%d members, %d shards of %d voters", members, count, voters), func(context.Context) bool {
		out, _, status := command(t, "cluster", "status", "--config", config, "--json")
		last = out
		var s shardStatus
		if status != 0 || json.Unmarshal([]byte(out), &s) != nil || len(s.Nodes) != members {
			return false
		}
		accepting := 0
		for _, shard := range s.Shards {
			if !shard.Retiring {
				accepting++
			}
			if shard.Leader == "" || len(shard.Replicas) != voters {
				return false
			}
			for _, r := range shard.Replicas {
				if !r.Voter {
					return false
				}
			}
		}
		return accepting == count
	})
}

// shortDrain edits a configuration to shorten the drain grace period.
func shortDrain(_ string, config []byte) []byte { return append(config, "drain_grace: 1s\n"...) }

func TestGrowsAndShrinksUnderLoad(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 1, Edit: shortDrain})
	first := tr.Cluster.Nodes[0]
	dir := filepath.Join(t.TempDir(), "joined")
	l, err := tr.NewLoad(load.Options{Sessions: 8, Duration: 45 * time.Second, Rate: 60})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	loaded := make(chan load.Report, 1)
	go func() { loaded <- l.Run(ctx) }()
	waitFor(t, "load to flow", func(context.Context) bool { return l.Report().Acknowledged > 30 })
	port := basePort(t, first)
	second := join(t, first, dir, port+2)
	third := join(t, first, dir, port+3)
	awaitMembership(t, first.Config, 3, 3, 3)
	if err := testSubmit(second.smtp, "a@b.example", "c@sink.example", "X-Bench-ID: by-n2\r\n\r\nx\r\n"); err != nil {
		t.Errorf("submit to the new node = %v, want success", err)
	}
	must(t, "cluster", "remove", "n3", "--config", first.Config)
	if err := third.cmd.Wait(); err != nil {
		t.Errorf("the removed node exited with %v, want success", err)
	}
	awaitMembership(t, first.Config, 2, 2, 2)
	stop()
	report := <-loaded
	if report.Transient+report.Permanent > 0 {
		t.Errorf("%d deferred and %d rejected during membership changes, want none: %v", report.Transient, report.Permanent, report.Rejections)
	}
	if v := awaitVerdict(t, tr); v.Lost > 0 || v.UnexplainedDuplicates > 0 {
		t.Errorf("verdict after growing and shrinking = %+v, want no loss or unexplained duplicates", v)
	}
	checkReplicasEqual(t, "--deep", "--config", first.Config)
	checkReplicasEqual(t, "--deep", "--config", second.config)
}

// A cluster is bootstrapped with the configured replica count and log retention.
func TestBootstrapUsesConfiguredReplicaCount(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3, Edit: func(_ string, config []byte) []byte {
		return []byte(replaceOnce(t, string(config), "  members:", "  replicas: 1\n  log_keep: 16MB\n  members:"))
	}})
	awaitMembership(t, tr.Cluster.Nodes[0].Config, 3, 3, 1)
	output := reload(t, tr.Cluster.Nodes[0], func(text string) string {
		return replaceOnce(t, replaceOnce(t, text, "replicas: 1", "replicas: 5"), "log_keep: 16MB", "log_keep: 1GB")
	})
	if !strings.Contains(output, `"keys":"cluster.log_keep"`) { // the only key that needs a restart
		t.Errorf("reload logged %s, want only cluster.log_keep to need a restart", output)
	}
}

func TestOldIncarnationsAndUsedTokensAreRejected(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3})
	if _, err := tr.Load(t.Context(), load.Options{Sessions: 5, Count: 100}); err != nil {
		t.Fatal(err)
	}
	first, third := tr.Cluster.Nodes[0], tr.Cluster.Nodes[2]
	data := filepath.Join(filepath.Dir(third.Config), "data")
	mustFail(t, 1, "does not need to rejoin", "cluster", "join", "--config", third.Config)
	saved := filepath.Join(t.TempDir(), "n3")
	third.Kill()
	if err := os.Rename(data, saved); err != nil {
		t.Fatal(err)
	}
	mustFail(t, 1, "cluster rejoin --config", "serve", "--config", third.Config)
	// After rejoining, the node is a new incarnation, so its old data is rejected.
	waitFor(t, "n3 to be allowed to rejoin", func(context.Context) bool {
		_, _, status := command(t, "cluster", "join", "--config", third.Config)
		return status == 0
	})
	must(t, "cluster", "join", "--config", third.Config) // as if the first response had been lost
	if err := third.Start(); err != nil {
		t.Fatal(err)
	}
	awaitMembership(t, first.Config, 3, 3, 3)
	waitFor(t, "equal replicas", func(context.Context) bool {
		_, _, status := command(t, "cluster", "digest", "--deep", "--config", first.Config)
		return status == 0
	})
	awaitVerdict(t, tr)
	token := strings.TrimSpace(must(t, "cluster", "token", "--config", first.Config))
	elsewhere, port := t.TempDir(), strconv.Itoa(basePort(t, first)+9)
	mustFail(t, 1, "is alive", "init", "--join", clusterAddress(t, first), "--token", token, "--dir", elsewhere, "--name", "n2", "--port", port)
	third.Kill()
	if err := errors.Join(os.Rename(data, saved+".new"), os.Rename(saved, data)); err != nil {
		t.Fatal(err)
	}
	old := serve(t, third.Config)
	_ = old.cmd.Wait()
	if old.cmd.ProcessState.ExitCode() == 0 || !strings.Contains(old.log.String(), "replaced this node") {
		t.Errorf("an old incarnation did not fail as replaced: %s", old.log.String())
	}
	mustFail(t, 2, "68 characters", "init", "--join", clusterAddress(t, first), "--token", "qt1.short", "--dir", elsewhere)
	must(t, "init", "--join", clusterAddress(t, first), "--token", token, "--dir", elsewhere, "--port", port)
	mustFail(t, 1, "used or expired", "init", "--join", clusterAddress(t, first), "--token", token, "--dir", elsewhere, "--port", port)
}

func TestAnotherClustersDiskIsRefused(t *testing.T) {
	t.Parallel()
	var data []string
	var configs []string
	for range 2 {
		tr := startTrial(t, harness.TrialOptions{Nodes: 1})
		n := tr.Cluster.Nodes[0]
		n.Kill()
		configs = append(configs, n.Config)
		data = append(data, filepath.Join(filepath.Dir(n.Config), "data"))
	}
	aside := filepath.Join(t.TempDir(), "aside")
	if err := errors.Join(os.Rename(data[0], aside), os.Rename(data[1], data[0])); err != nil {
		t.Fatal(err)
	}
	mustFail(t, 1, "its CA does not match cluster.tls.ca", "serve", "--config", configs[0])
}
