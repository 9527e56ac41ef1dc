package e2e

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"quorumta/bench/harness"
)

// launchWithFewFiles starts a process with a limit of 300 file descriptors.
func launchWithFewFiles(_ string, cmd *exec.Cmd) error {
	cmd.Args = append([]string{"sh", "-c", `ulimit -n 300 && exec "$0" "$@"`, cmd.Path}, cmd.Args[1:]...)
	cmd.Path = "/bin/sh"
	return cmd.Start()
}

// A node turns clients away before it runs out of file descriptors. It keeps serving existing clients, and
// accepts new ones when there is capacity again.
func TestNodeLimitsClientsToItsFileDescriptors(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Launch: launchWithFewFiles})
	n := c.Nodes[0]
	first := dialSMTP(t, n.SMTP)
	var crowd []net.Conn
	for range 400 {
		conn, err := net.Dial("tcp", n.SMTP)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		crowd = append(crowd, conn)
	}
	last, buf := crowd[len(crowd)-1], make([]byte, 100)
	if k, err := last.Read(buf); err != nil || !bytes.HasPrefix(buf[:k], []byte("421 4.")) {
		t.Errorf("the last client read %q, %v; want a 421 reply", buf[:k], err)
	}
	for range 20 { // each message needs file descriptors
		first.sendMessage("a@us.example", "b@them.example", "", "Subject: x\r\n\r\n"+strings.Repeat("hello hello hello\r\n", 20_000))
	}
	for _, conn := range crowd {
		_ = conn.Close()
	}
	waitFor(t, "a client to be served", func(context.Context) bool {
		conn, err := net.Dial("tcp", n.SMTP)
		if err != nil {
			return false
		}
		defer conn.Close()
		k, _ := conn.Read(buf)
		return bytes.HasPrefix(buf[:k], []byte("220 "))
	})
	if log, err := os.ReadFile(n.LogFile); err != nil || !bytes.Contains(log, []byte("the limit of 300 file descriptors")) {
		t.Errorf("the log does not mention the file descriptor limit (read error: %v)", err)
	}
}

// exhaustDescriptors connects to a node until it refuses a client. The connections stay open until release is called.
func exhaustDescriptors(t *testing.T, n *harness.Node) (release func()) {
	t.Helper()
	ctx, release := context.WithCancel(t.Context())
	for range 400 {
		conn, err := net.Dial("tcp", n.SMTP)
		if err != nil {
			t.Fatal(err)
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		code := make([]byte, 3)
		if _, err := io.ReadFull(conn, code); err != nil || string(code) == "421" {
			return release
		}
	}
	t.Fatal(n.Name, "has refused no client")
	return release
}

func TestNodeThatRefusesAllClientsGivesWayToAPeer(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Launch: launchWithFewFiles})
	awaitReadiness := func(n *harness.Node, status int, text string, short ...*harness.Node) (releases []func()) {
		t.Helper()
		for _, path := range []string{"/readyz", "/readyz?fallback"} {
			waitFor(t, n.Name+path+" to report "+text, func(context.Context) bool {
				for _, x := range short { // again, because the node may have closed some of its own descriptors
					releases = append(releases, exhaustDescriptors(t, x))
				}
				http.DefaultClient.CloseIdleConnections() // a health check needs a new descriptor
				got, body := fetchEndpoint(t, n, path)
				return got == status && strings.Contains(body, text)
			})
		}
		return releases
	}
	first, second := c.Nodes[0], c.Nodes[1]
	releases := awaitReadiness(first, http.StatusServiceUnavailable, "for lack of file descriptors", first)
	for _, n := range c.Nodes[1:] {
		awaitReadiness(n, http.StatusOK, "ready", c.Nodes[1:]...)
	}
	awaitReadiness(first, http.StatusOK, "ready", c.Nodes[1:]...) // no peer can take its clients
	for _, release := range releases {
		release()
	}
	awaitReadiness(second, http.StatusServiceUnavailable, "mail is accepted on n1", second)
	awaitReadiness(first, http.StatusOK, "ready")
}
