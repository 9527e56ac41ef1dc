package e2e

import (
	"context"
	"crypto/ed25519"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"quorumta/bench/harness"
)

// Files that only some nodes have stop a push, a join and a restore, and appear in the status. After the switch to
// files, pushes are refused and a restore keeps the node's own file.
func TestLocalFilesAreCheckedAndCompared(t *testing.T) {
	t.Parallel()
	nodes := startTrial(t, harness.TrialOptions{Nodes: 3, Edit: func(_ string, text []byte) []byte { return harness.WithoutManagedBy(text) }}).Cluster.Nodes
	first := nodes[0].Config
	install := func(dir, name, text string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const signing = `dkim: [{name: ours, if: 'from.domain == "corp.example"', selector: '"s1"', key: '"dkim/" + from.domain + ".pem"'}]` + "\n"
	const key = "dkim/corp.example.pem"
	right := newSigningKeyPEM(t)
	pushed := changedConfig(t, first, "\ndsn:", "\n"+signing+"dsn:")
	install(filepath.Dir(first), key, right)
	mustFail(t, 1, key+" is missing on n2, n3", "cluster", "config", "push", pushed, "--config", first)
	install(filepath.Dir(nodes[1].Config), key, newSigningKeyPEM(t))
	install(filepath.Dir(nodes[2].Config), key, right)
	must(t, "cluster", "config", "push", pushed, "--config", first)
	waitFor(t, "the status to name the file", func(context.Context) bool {
		return strings.Contains(must(t, "cluster", "status", "--config", first), "file "+key+" differs on n2 ")
	})

	restore := func(backup string) []string {
		dir := t.TempDir()
		must(t, "init", "--dir", dir, "--nodes", "1")
		return []string{"cluster", "restore", backup, "--config", filepath.Join(dir, "n1", "quorumta.yaml")}
	}
	backups := t.TempDir()
	must(t, "cluster", "backup", backups+"/pushed", "--config", first)
	args := restore(backups + "/pushed")
	mustFail(t, 1, "dkim/*.pem", args...)
	must(t, append(args, "--ignore-missing-files")...)

	dir, token := t.TempDir(), strings.TrimSpace(must(t, "cluster", "token", "--config", first))
	join := []string{"init", "--join", clusterAddress(t, nodes[0]), "--token", token, "--dir", dir, "--name", "n4", "--port", "1"}
	mustFail(t, 1, filepath.Join(dir, "n4", key), join...)
	if s := status(t, first); len(s.Nodes) != 3 {
		t.Errorf("the refused join left %d members", len(s.Nodes))
	}

	original, err := os.ReadFile(first)
	if err != nil {
		t.Fatal(err)
	}
	install(filepath.Dir(first),
		"quorumta.yaml", replaceOnce(t, replaceOnce(t, string(original), "\ncluster:\n", "\ncluster:\n  managed_by: push\n"), "name: ours", "name: edited"))
	mustFail(t, 1, "managed by pushes", "reload", "--config", first)
	install(filepath.Dir(first), "quorumta.yaml", string(original))

	for _, n := range nodes {
		text, err := os.ReadFile(n.Config)
		if err != nil {
			t.Fatal(err)
		}
		install(filepath.Dir(n.Config),
			"quorumta.yaml", replaceOnce(t, replaceOnce(t, string(text), "\ncluster:\n", "\ncluster:\n  managed_by: files\n"), "name: ours", "name: newer"))
		if err := n.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
	}
	waitFor(t, "the push to become outdated", func(context.Context) bool { s := status(t, first); return s.Outdated && s.MixedModes() == "" })
	mustFail(t, 1, "managed by its files", "cluster", "config", "push", pushed, "--config", first)
	must(t, "cluster", "backup", backups+"/outdated", "--config", first)
	must(t, restore(backups+"/outdated")...)

	install(filepath.Join(dir, "n4"), key, right)
	must(t, join...)
	if text, err := os.ReadFile(filepath.Join(dir, "n4", "quorumta.yaml")); err != nil ||
		!strings.Contains(string(text), "managed_by: files") || !strings.Contains(string(text), "name: newer") {
		t.Errorf("the new node's file lacks the mode or the members' settings (%v):\n%s", err, text)
	}
}

// newSigningKeyPEM returns a new DKIM key.
func newSigningKeyPEM(t *testing.T) string {
	t.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	return privatePEM(t, key)
}
