package e2e

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
)

// expectChanged runs a command with --json, and checks its result and whether it reports a change.
func expectChanged(t *testing.T, want bool, args ...string) {
	t.Helper()
	var done struct {
		Matched, Changed *int
		Skipped          []api.SkipGroup
	}
	out := must(t, append(slices.Clone(args), "--json")...)
	if decode(t, out, &done); done.Matched == nil || done.Changed == nil {
		t.Fatalf("%v printed %s, want the keys matched and changed", args, out)
	}
	counted := *done.Changed
	for _, s := range done.Skipped {
		counted += s.Count
	}
	if (*done.Changed > 0) != want || counted != *done.Matched {
		t.Errorf("%v printed %s, want a change: %v, and counts that add up", args, out, want)
	}
}

// twice runs a command two times. Only the first may change something.
func twice(t *testing.T, args ...string) {
	t.Helper()
	expectChanged(t, true, args...)
	expectChanged(t, false, args...)
}

// ensureTwice is like twice with --ensure, and then checks that the command still fails without the flag.
func ensureTwice(t *testing.T, refusal string, args ...string) {
	t.Helper()
	twice(t, append(slices.Clone(args), "--ensure")...)
	mustFail(t, 1, refusal, args...)
}

func TestCommandsCanBeRepeated(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: "127.0.0.1:1", Edit: shortDrain})
	n := c.Nodes[0]
	local := "--config=" + n.Config
	waitFor(t, "the cluster to choose its format version", func(context.Context) bool {
		_, _, status := command(t, "cluster", "token", "--role=viewer", "--name=first", "--app=shop", local)
		return status == 0
	})
	repeatGrants(t, local)
	repeatPushes(t, n.Config)
	backup := filepath.Join(t.TempDir(), "backup")
	must(t, "cluster", "backup", backup, local)
	repeatOffline(t, backup)
	repeatRotation(t, n)
	expectChanged(t, false, "cluster", "upgrade", "finish", local)
	twice(t, "cluster", "shards", "1", local)
	expectChanged(t, false, "cluster", "bootstrap", "--ensure", local)
	mustFail(t, 1, "", "cluster", "bootstrap", local)
	expectChanged(t, false, "cluster", "join", "--ensure", local)
	repeatMembership(t, n)

	expectChanged(t, true, "cluster", "drain", "n1", "--ensure", local)
	waitFor(t, "the node to exit", func(context.Context) bool { return !n.IsRunning() })
	expectChanged(t, false, "cluster", "drain", "n1", "--ensure", local)
	mustFail(t, 1, "cannot reach", "cluster", "drain", "n1", local)
	mustFail(t, 1, "cannot reach", "cluster", "drain", "n9", "--ensure", local)
	ensureTwice(t, "earlier recovery", "recover", "--i-know-what-may-be-lost", local)
}

// repeatGrants checks the commands that grant and revoke access.
func repeatGrants(t *testing.T, local string) {
	dir := t.TempDir()
	ann, bob := "--dir="+filepath.Join(dir, "ann"), "--dir="+filepath.Join(dir, "bob")
	issue := []string{"cluster", "certificate", "issue", "ann", "--role=viewer", "--app=shop", "--app=login:a,b", ann, local}
	ensureTwice(t, "already exists", issue...)
	ensureTwice(t, "already exists", "cluster", "token", "--name=bob", "--role=operator", bob, local)
	before := fileDigests(t, dir)
	expectChanged(t, false, "cluster", "certificate", "issue", "ann", "--role=viewer", "--app=login:a,b", "--app=shop", "--ensure", ann, local)
	for _, different := range [][]string{
		{"certificate", "issue", "ann", "--role=viewer", "--app=shop", ann},
		{"certificate", "issue", "ann", "--role=viewer", ann},
		{"certificate", "issue", "bob", "--role=operator", bob},
		{"certificate", "issue", "ann", "--role=viewer", "--dir=" + dir},
		{"token", "--name=bob", "--role=admin", bob},
		{"token", "--name=eve", "--role=operator", bob},
	} {
		mustFail(t, 1, "differs from the request", slices.Concat([]string{"cluster"}, different, []string{"--ensure", local})...)
	}
	mustFail(t, 2, "--ensure requires", "cluster", "token", "--ensure", local)
	ensureTwice(t, "no certificate or token", "cluster", "access", "revoke", "ann", local)
	mustFail(t, 1, "revoked", append(issue, "--ensure")...)
	if !maps.Equal(before, fileDigests(t, dir)) {
		t.Error("--ensure changed existing credentials")
	}
}

// repeatPushes checks the commands that compare, push and confirm a configuration.
func repeatPushes(t *testing.T, config string) {
	local := "--config=" + config
	must(t, "cluster", "config", "diff", config, "--exit-code", local)
	changed := changedConfig(t, config, "received: 50", "received: 51")
	mustFail(t, 3, "", "cluster", "config", "diff", changed, "--exit-code", local)
	must(t, "cluster", "config", "diff", changed, local)
	expectChanged(t, false, "cluster", "config", "push", changed, "--check", local)
	expectChanged(t, true, "cluster", "config", "push", changed, "--confirm=10m", local)
	ensureTwice(t, "", "cluster", "config", "confirm", local)
	expectChanged(t, false, "cluster", "config", "push", changed, local)
	must(t, "cluster", "config", "diff", changedConfig(t, changed, "received: 51}", "received: 51} # comment"), "--exit-code", local)
}

// repeatOffline checks the commands that need no running node.
func repeatOffline(t *testing.T, backup string) {
	dir := t.TempDir()
	create := []string{"init", "--nodes=1", "--dir=" + filepath.Join(dir, "new")}
	ensureTwice(t, "already", create...)
	mustFail(t, 1, "", append(create, "--domain=other.example", "--ensure")...)
	ensureTwice(t, "already contains data", "cluster", "restore", backup, "--config="+filepath.Join(dir, "new", "n1", "quorumta.yaml"))
	key := []string{"api", "key", "shop", "--add=" + filepath.Join(dir, "keys")}
	twice(t, append(key, "--ensure")...)
	expectChanged(t, true, key...)
}

// repeatRotation rotates the CA through the admin port, with credentials that the rotation invalidates.
func repeatRotation(t *testing.T, n *harness.Node) {
	local, dir := "--config="+n.Config, t.TempDir()
	old, token := filepath.Join(dir, "old"), []string{"cluster", "token", "--name=cy", "--role=viewer", "--ensure", "--dir=" + filepath.Join(dir, "cy"), local}
	issue := []string{"cluster", "certificate", "issue", "root", "--role=admin", "--ensure", "--dir=" + old, local}
	must(t, issue...)
	must(t, token...)
	rotate := []string{"cluster", "certificate", "rotate", "--name=root", "--admin=" + n.Admin, "--credentials=" + old}
	mustFail(t, 1, "no record of a rotation", append(rotate, "--ensure", "--dir="+old)...)
	mustFail(t, 2, "--ensure requires", "cluster", "certificate", "rotate", "--ensure", local)
	ensureTwice(t, "already exists", append(rotate, "--dir="+filepath.Join(dir, "new"))...)
	mustFail(t, 1, "has replaced", issue...)
	mustFail(t, 1, "has replaced", token...)
	twice(t, "cluster", "certificate", "install", local)
	expectChanged(t, true, "cluster", "certificate", "renew", local)
}

// repeatMembership reloads the listeners of n, and then adds, drains and removes a second node.
func repeatMembership(t *testing.T, n *harness.Node) {
	local, dir := "--config="+n.Config, t.TempDir()
	text, err := os.ReadFile(n.Config)
	if err == nil {
		more := "\nlisteners:\n  - {name: reloaded, address: \"" + filepath.Join(dir, "s") + "\"}\n"
		err = os.WriteFile(n.Config, []byte(replaceOnce(t, string(text), "\nlisteners:\n", more)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	twice(t, "reload", local)

	token := strings.TrimSpace(must(t, "cluster", "token", local))
	add := []string{"init", "--join=" + n.Cluster, "--token=" + token, "--dir=" + dir, "--name=n2", "--port=" + strconv.Itoa(basePort(t, n)+2)}
	ensureTwice(t, "", add...)
	if joined := loadConfig(t, filepath.Join(dir, "n2", "quorumta.yaml")); joined.Listeners[0].Name != "reloaded" {
		t.Errorf("listeners of the new node = %+v, want those of the last reload", joined.Listeners)
	}
	expectChanged(t, false, "cluster", "drain", "n2", "--ensure", local) // it has never started
	mustFail(t, 1, "not a member", "cluster", "drain", "n9", "--ensure", local)
	ensureTwice(t, "not a member", "cluster", "remove", "n2", "--force", local)
}
