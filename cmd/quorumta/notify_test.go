package main_test

import (
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"quorumta/bench/proc"
)

// A node notifies systemd that it is ready, that it is alive, and that it is stopping.
func TestNodeNotifiesSystemd(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "notify") // socket paths must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	path := filepath.Join(dir, "socket")
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c := startCluster(t, proc.Options{Nodes: 1, Smarthost: "127.0.0.1:1", Env: []string{"NOTIFY_SOCKET=" + path, "WATCHDOG_USEC=300000"}})
	hear := func(want string, skip ...string) {
		t.Helper()
		if err := l.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		for {
			b := make([]byte, 100)
			n, err := l.Read(b)
			if err != nil {
				t.Fatalf("did not receive %s: %v", want, err)
			}
			if string(b[:n]) == want {
				return
			}
			if len(skip) == 0 || string(b[:n]) != skip[0] {
				t.Fatalf("received %s, want %s first", b[:n], want)
			}
		}
	}
	hear("READY=1")
	hear("WATCHDOG=1")
	hear("WATCHDOG=1")
	if err := c.Nodes[0].Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	hear("STOPPING=1", "WATCHDOG=1")
}
