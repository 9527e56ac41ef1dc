package admin

import (
	"net"
	"os"
	"path/filepath"
	"testing"
)

// Only a stale socket is replaced; anything else at the path is left alone.
func TestOnlyStaleSocketIsReplaced(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	if err := os.WriteFile(path("file"), []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("file", path("link")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(path("folder"), 0o700); err != nil {
		t.Fatal(err)
	}
	other, err := net.ListenPacket("unixgram", path("datagrams"))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	for _, name := range []string{"file", "link", "folder", "datagrams"} {
		before, err := os.Lstat(path(name))
		if err != nil {
			t.Fatal(err)
		}
		if l, err := listenSocket(path(name)); err == nil {
			t.Errorf("listenSocket(%s) succeeded, want an error", name)
			_ = l.Close()
		}
		if after, err := os.Lstat(path(name)); err != nil || !os.SameFile(before, after) {
			t.Errorf("listenSocket removed or replaced %s: %v", name, err)
		}
	}
	dead, err := net.ListenUnix("unix", &net.UnixAddr{Name: path("dead"), Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	dead.SetUnlinkOnClose(false)
	_ = dead.Close()
	l, err := listenSocket(path("dead"))
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
}
