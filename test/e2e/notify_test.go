package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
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
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: "127.0.0.1:1", Env: []string{"NOTIFY_SOCKET=" + path, "WATCHDOG_USEC=300000"}})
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

// A node does not announce its start before its ports are open, and so never if one of them is in use.
func TestStartIsAnnouncedOnlyWithOpenPorts(t *testing.T) {
	t.Parallel()
	web := testenv.ReserveAddress(t).String()
	n := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: "127.0.0.1:1", Edit: func(_ string, config []byte) []byte {
		config = regexp.MustCompile(`(?m)^web:.*\n(  .*\n)*`).ReplaceAll(config, nil)
		return fmt.Appendf(config, "\nweb: {listen: %q, tls: \"off\"}\n", web)
	}}).Nodes[0]
	n.Kill()
	l, err := net.Listen("tcp", web)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	out, errs, status := command(t, "serve", "--config", n.Config)
	if status == 0 || !strings.Contains(errs, "cannot listen on the web UI address") || strings.Contains(out+errs, "node started") {
		t.Errorf("serve: status %d; want a failure to listen, without the announcement:\n%s%s", status, out, errs)
	}
}
