package encryption

import (
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func writeFile(t *testing.T, path, text string, mode os.FileMode) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestLoad(t *testing.T) {
	dir, key := t.TempDir(), GenerateKey()
	t.Setenv("TEST_KEY", key)
	file := func(name, text string, mode os.FileMode) KeySource {
		return KeySource{File: writeFile(t, filepath.Join(dir, name), text, mode)}
	}
	start := func(cmd *exec.Cmd) error {
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		return cmd.Start()
	}
	script := func(text string) KeySource { return KeySource{Command: []string{"/bin/sh", "-c", text}, Start: start} }
	for _, c := range []struct {
		source  KeySource
		problem string
	}{
		{file("plain", key, 0o600), ""},
		{file("notepad", "\uFEFF"+key+"\u00a0\r\n", 0o400), ""},
		{script(`echo "$TEST_KEY"`), ""},
		{file("open", key, 0o644), "chmod 600"},
		{file("empty", "", 0o600), "no key"},
		{file("cut", key+"\n"+key[:30], 0o600), "line 2"},
		{KeySource{File: dir}, "not a regular file"},
		{KeySource{File: filepath.Join(dir, "absent")}, "no such file"},
		{script(`echo "$TEST_KEY"; echo "$TEST_KEY" >&2; exit 3`), "exit status 3"},
		{script("exec cat /dev/zero"), "too large"},
	} {
		ring, err := c.source.Load(t.Context())
		switch {
		case c.problem == "" && (err != nil || len(ring.IDs()) != 1):
			t.Errorf("Load(%v) = %v, %v, want one key", c.source, ring.IDs(), err)
		case c.problem != "" && (err == nil || !strings.Contains(err.Error(), c.problem) || strings.Contains(err.Error(), key[:20])):
			t.Errorf("Load(%v) = %v, want an error with %q and without the key", c.source, err, c.problem)
		}
	}
}

func TestFailedLoadKeepsKeysAndIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := GenerateKey()
		source := KeySource{File: writeFile(t, filepath.Join(t.TempDir(), "keys"), first, 0o600)}
		l := NewKeyLoader(slog.New(slog.DiscardHandler))
		go func() { _ = l.Run(t.Context()) }()
		if err := l.Reload(t.Context(), source); err != nil {
			t.Fatal(err)
		}
		writeFile(t, source.File, first+"\nhalf a line", 0o600)
		if err := l.Reload(t.Context(), source); err == nil || l.Err() == nil || len(l.Ring().IDs()) != 1 {
			t.Errorf("Reload() of a bad file = %v and leaves the keys %v, want an error and the previous key", err, l.Ring().IDs())
		}
		writeFile(t, source.File, first+"\n"+GenerateKey(), 0o600)
		time.Sleep(loadRetryInterval + time.Second) // virtual time
		if l.Err() != nil || len(l.Ring().IDs()) != 2 {
			t.Errorf("after the retry: error %v, keys %v, want two keys", l.Err(), l.Ring().IDs())
		}
	})
}

func TestNeededKeyStaysInMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := KeySource{File: filepath.Join(t.TempDir(), "keys")}
		l := NewKeyLoader(slog.New(slog.DiscardHandler))
		old := GenerateKey()
		writeFile(t, source.File, old, 0o600)
		if err := l.Reload(t.Context(), source); err != nil {
			t.Fatal(err)
		}
		needed := l.Ring().IDs()
		l.Needed = func() []KeyID { return needed }
		go func() { _ = l.Run(t.Context()) }()
		expect := func(when string, loaded, memoryOnly int) {
			t.Helper()
			time.Sleep(loadRetryInterval + keyFileCheckInterval) // virtual time
			if ids := l.Ring().IDs(); len(ids) != loaded || ids[0] != needed[0] || len(l.MemoryOnly()) != memoryOnly {
				t.Errorf("%s: %v are loaded and %v only in memory, want %d and %d", when, ids, l.MemoryOnly(), loaded, memoryOnly)
			}
		}
		expect("at first", 1, 0)
		fresh := GenerateKey()
		writeFile(t, source.File, fresh, 0o600)
		expect("replaced without a reload", 1, 1)
		if l.Reload(t.Context(), source) == nil {
			t.Error("Reload() succeeds without the needed key")
		}
		expect("replaced and reloaded", 2, 1)
		writeFile(t, source.File, old+"\n"+fresh, 0o600)
		expect("put back", 2, 0)
		writeFile(t, source.File, "", 0o600)
		expect("emptied", 2, 2)
		if l.Reload(t.Context(), KeySource{}) == nil {
			t.Error("Reload() succeeds without a source")
		}
		expect("no longer configured", 1, 1)
	})
}
