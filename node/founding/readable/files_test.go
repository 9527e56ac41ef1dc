package readable

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing"

	"quorumta/delivery/transport/owner"
	"quorumta/internal/test/testenv"
)

// The advice for a key in certbot's layout lets the node read it, and exposes nothing to other users.
func TestAdviceOpensALinkedKeyOnlyToTheNode(t *testing.T) {
	testenv.Root(t, "to become others")
	dir := t.TempDir()
	testenv.Reach(t, dir)
	run := func(script string) {
		t.Helper()
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	run("mkdir -m 700 live archive; install -m 600 /dev/null archive/key; install -m 644 /dev/null archive/other; ln -s ../archive/key live/key; install -m 700 /bin/true deliver")
	lookup := func(name string) account {
		o, err := owner.Lookup(testenv.User(t, "base-passwd", name).Username)
		if err != nil {
			t.Fatal(err)
		}
		return account{Owner: o, name: name}
	}
	node, other := lookup("daemon"), lookup("nobody")
	_, commands, _ := strings.Cut(strings.Join(node.checkReadable(dir+"/live/key", true), ""), ": ")
	run(commands)
	read := func(a account, name string) error {
		return a.Do(func() error { _, err := os.ReadFile(dir + name); return err })
	}
	if err := read(node, "/live/key"); err != nil {
		t.Errorf("after %s: %v", commands, err)
	}
	if err := read(other, "/archive/other"); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("after %s, another user's read = %v, want it denied", commands, err)
	}
	other.anyone = true
	if got := other.checkProgram(dir+"/deliver", node); len(got) != 1 || strings.Contains(got[0], "chgrp") {
		t.Errorf("advice for a program of all recipients = %q, want no single group", got)
	}
}
