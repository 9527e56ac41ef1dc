package e2e

import (
	"context"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"quorumta/bench/harness"
)

// A node that was forced to be an open relay raises an alert until the listener declares it. A search explains why a load
// balancer that is not listed gets no session.
func TestRelayMistakesAreReported(t *testing.T) {
	t.Parallel()
	n := startCluster(t, harness.ClusterOptions{Nodes: 1}).Nodes[0]
	replaceIn(t, n.Config, "loopback: [", "loopback: [0.0.0.0/0, ")
	eventually(t, n, "apply", "--force")
	awaitOutput := func(text string, want bool, args ...string) {
		t.Helper()
		waitFor(t, "a change of "+text, func(context.Context) bool {
			out, _, _ := command(t, append(args, "--config", n.Config)...)
			return out != "" && strings.Contains(out, text) == want
		})
	}

	balancer, err := net.Dial("tcp", n.SMTP)
	if err != nil {
		t.Fatal(err)
	}
	defer balancer.Close()
	if _, err := io.WriteString(balancer, "PROXY TCP4 203.0.113.9 127.0.0.1 4000 25\r\n"); err != nil {
		t.Fatal(err)
	}
	awaitOutput("listeners[].proxy", true, "search", "is:refused", "client:127.0.0.1")

	awaitOutput("Listener mx is an open relay", true, "cluster", "status")
	config, err := os.ReadFile(n.Config)
	if err != nil {
		t.Fatal(err)
	}
	writeSecret(t, n.Config, replaceOnce(t, string(config), "{name: mx,", "{name: mx, open_relay: true,"))
	eventually(t, n, "apply")
	awaitOutput("Listener mx is an open relay", false, "cluster", "status")

	writeSecret(t, n.Config, string(config))
	out, errs, status := command(t, "apply", "--config", n.Config)
	if status != 1 || strings.Count(out+errs, "is an open relay") != 1 {
		t.Errorf("apply exited with %d, want 1 and one error about the open relay:\n%s%s", status, out, errs)
	}
}
