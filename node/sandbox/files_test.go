package sandbox

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing"

	"quorumta/internal/runas"
	"quorumta/internal/testenv"
)

// The advice for a key in certbot's layout lets the node read it, and exposes nothing to other users.
func TestAdviceOpensALinkedKeyOnlyToTheNode(t *testing.T) {
	testenv.RequireRoot(t, "to become others")
	dir := t.TempDir()
	testenv.MakeAccessible(t, dir)
	run := func(script string) {
		t.Helper()
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	run("mkdir -m 700 live archive; install -m 600 /dev/null archive/key; install -m 644 /dev/null archive/other; ln -s ../archive/key live/key; install -m 700 /bin/true deliver")
	lookup := func(name string) testedUser {
		o, err := runas.LookupUser(testenv.RequireUser(t, "base-passwd", name).Username)
		if err != nil {
			t.Fatal(err)
		}
		return testedUser{User: o, name: name}
	}
	node, other := lookup("daemon"), lookup("nobody")
	_, commands, _ := strings.Cut(strings.Join(node.checkReadable(dir+"/live/key", true), ""), ": ")
	run(commands)
	read := func(a testedUser, name string) error {
		return a.Do(func() error { _, err := os.ReadFile(dir + name); return err })
	}
	if err := read(node, "/live/key"); err != nil {
		t.Errorf("after %s: %v", commands, err)
	}
	if err := read(other, "/archive/other"); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("after %s, another user's read = %v, want it denied", commands, err)
	}
	other.isAnyRecipient = true
	if got := other.checkProgram(dir+"/deliver", node); len(got) != 1 || strings.Contains(got[0], "chgrp") {
		t.Errorf("advice for a program of all recipients = %q, want no single group", got)
	}
}

// No advice takes a file away from the group or the account of another service.
func TestAdviceKeepsTheAccessOfOthers(t *testing.T) {
	testenv.RequireRoot(t, "to become others")
	dir := t.TempDir()
	testenv.MakeAccessible(t, dir)
	run := func(script string) {
		t.Helper()
		if out, err := exec.Command("sh", "-ec", "cd "+shellQuote(dir)+"; "+script).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	run(`install -m 640 -g mail /dev/null shared; install -m 600 -o mail /dev/null key; echo "key: $PWD/key" >config`)
	advice := func(spec, name string) string {
		o, err := runas.LookupUser(spec)
		if err != nil {
			t.Fatal(err)
		}
		_, commands, _ := strings.Cut(strings.Join(testedUser{User: o, name: "daemon", configPath: dir + "/config"}.checkReadable(dir+name, true), ""), ": ")
		return commands
	}
	if got := advice("daemon", "/shared"); got != "usermod -aG mail daemon" {
		t.Errorf("advice for a file of another group = %q, want to join it", got)
	}
	if got := advice("daemon:daemon", "/shared"); got != "" {
		t.Errorf("advice for a user who cannot join a group = %q, want no command", got)
	}
	run(advice("daemon", "/key"))
	run(`test "$(stat -c %U:%a key) $(stat -c %U:%G:%a key.copy) $(cat config)" = "mail:600 root:daemon:640 key: $PWD/key.copy"`)
}
