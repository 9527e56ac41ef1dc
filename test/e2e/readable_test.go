package e2e

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/node/setup"
)

// When root runs check, it reports the files that the node's user cannot read.
func TestCheckReportsFilesUnreadableByNodeUser(t *testing.T) {
	t.Parallel()
	testenv.RequireRoot(t, "to become others")
	ordinary := testenv.RequireUser(t, "base-passwd", "daemon")
	testenv.RequireAccessible(t, filepath.Dir(binary))
	dir := filepath.Join(t.TempDir(), "cluster")
	c, err := newCluster(t, harness.ClusterOptions{Binary: binary, Dir: dir, Nodes: 1, Edit: func(_ string, config []byte) []byte {
		return append(config, "\nuser: "+ordinary.Username+"\nlists: {ours: {file: ours}}\n"...)
	}})
	if err != nil {
		t.Fatal(err)
	}
	testenv.MakeAccessible(t, dir)
	config := c.Nodes[0].Config
	list := filepath.Join(filepath.Dir(config), "ours")
	writeSecret(t, list, "corp.example\n")
	if out, errs, status := command(t, "check", "--config", config); status != 0 {
		t.Errorf("check failed before the first start, which changes the owner of init's files: %s%s", out, errs)
	}
	// A file in another directory would stay unreadable after the first start.
	elsewhere := filepath.Join(t.TempDir(), "theirs")
	testenv.MakeAccessible(t, filepath.Dir(elsewhere))
	writeSecret(t, elsewhere, "corp.example\n")
	first, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	writeSecret(t, config, strings.ReplaceAll(string(first), "{file: ours}", "{file: "+elsewhere+"}"))
	applySuggestedFix(t, config, elsewhere)
	writeSecret(t, config, string(first))

	data := filepath.Join(filepath.Dir(config), "data")
	if err := errors.Join(os.MkdirAll(data, 0o700), setup.MoveFirstStart(filepath.Dir(config), data)); err != nil { // as the first start does
		t.Fatal(err)
	}
	if out, err := exec.Command("chown", "-R", ordinary.Username+":", dir).CombinedOutput(); err != nil {
		t.Fatalf("chown failed: %v: %s", err, out)
	}
	must(t, "check", "--config", config)
	if err := os.Chown(list, 0, 0); err != nil {
		t.Fatal(err)
	}
	if _, errs, status := command(t, "check", "--config", config); status != 1 || !strings.Contains(errs, list) ||
		!strings.Contains(errs, " cannot be read by "+ordinary.Username+", the user that the node runs as: chgrp ") {
		t.Errorf("check exited with %d: %s; want 1 and a chgrp hint for the list", status, errs)
	}
	applySuggestedFix(t, config, list)

	// Without the "user" key, the node runs as the owner of its data. An inaccessible directory makes its
	// files unreadable.
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	shut := filepath.Join(t.TempDir(), "it's shut")
	testenv.MakeAccessible(t, filepath.Dir(shut))
	if err := os.Mkdir(shut, 0o700); err != nil {
		t.Fatal(err)
	}
	writeSecret(t, filepath.Join(shut, "ours"), "corp.example\n")
	moved := strings.ReplaceAll(strings.ReplaceAll(string(text), "\nuser: "+ordinary.Username, ""), "{file: ours}", "{file: \""+shut+"/ours\"}")
	if err := os.WriteFile(config, []byte(moved), 0o600); err != nil {
		t.Fatal(err)
	}
	applySuggestedFix(t, config, filepath.Join(shut, "ours"))
}

// applySuggestedFix runs the commands that check suggests for an unreadable file, and verifies that check then
// passes.
func applySuggestedFix(t *testing.T, config, file string) {
	t.Helper()
	_, errs, status := command(t, "check", "--config", config)
	_, after, ok := strings.Cut(errs, file+" cannot be read by ")
	_, commands, _ := strings.Cut(after, ": ")
	commands, _, _ = strings.Cut(commands, "\n")
	if !ok || status != 1 {
		t.Fatalf("check exited with %d: %s; want 1 and an unreadable file", status, errs)
	}
	if out, err := exec.Command("sh", "-c", commands).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", commands, err, out)
	}
	if _, errs, status := command(t, "check", "--config", config); status != 0 || strings.Contains(errs, "cannot be read") {
		t.Errorf("after %s, check exited with %d, want 0: %s", commands, status, errs)
	}
}

// The advice for another account's key leaves a configuration that passes, and check names the sockets and programs
// that the node's user cannot use.
func TestCheckCoversKeysSocketsAndPrograms(t *testing.T) {
	t.Parallel()
	testenv.RequireRoot(t, "to become others")
	testenv.RequireAccessible(t, filepath.Dir(binary))
	dir, theirs := filepath.Join(t.TempDir(), "cluster"), t.TempDir()
	must(t, "init", "--dir", dir, "--nodes", "1")
	testenv.MakeAccessible(t, dir)
	testenv.MakeAccessible(t, theirs)
	config := filepath.Join(dir, "n1", "quorumta.yaml")
	script := `set -e; cd "$1"; cp "$2/n1/mx.key" .; chown mail: mx.key; mkdir -m 700 private; install -m 700 /bin/true deliver
sed -i "s|key: mx.key|key: $1/mx.key|" "$2/n1/quorumta.yaml"; echo 'user: daemon' >>"$2/n1/quorumta.yaml"`
	if out, err := exec.Command("sh", "-c", script, "sh", theirs, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	applySuggestedFix(t, config, filepath.Join(theirs, "mx.key"))
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	writeSecret(t, config,
		string(text)+"filters: [{name: m, milter: "+theirs+"/private/milter}]\ntransports: [{name: p, pipe: {user: daemon, command: ["+theirs+"/deliver]}}]\n")
	if _, errs, status := command(t, "check", "--config", config); status != 1 ||
		!strings.Contains(errs, "private/milter cannot be used by daemon") || !strings.Contains(errs, "deliver cannot be run by daemon") {
		t.Errorf("check exited with %d: %s; want 1, the socket and the program", status, errs)
	}
}
