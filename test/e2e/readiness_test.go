package e2e

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/smtp"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"quorumta/bench/harness"
)

// fetchEndpoint returns the status and body of a node's metrics or health endpoint.
func fetchEndpoint(t *testing.T, n *harness.Node, path string) (int, string) {
	t.Helper()
	response, err := http.Get("http://" + n.Metrics + path)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(body)
}

func TestNodeWithoutQuorumReportsItEverywhere(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: "127.0.0.1:9", Edit: func(name string, config []byte) []byte {
		return shortDrain(name, withoutOutageWait(name, config))
	}})
	n := c.Nodes[0]
	if out := must(t, "cluster", "wait", "--local", "--config", n.Config); out != "n1 is ready and has caught up\n" {
		t.Errorf("cluster wait --local printed %q, want only n1", out)
	}
	waitFor(t, "/caughtupz to succeed", func(context.Context) bool {
		status, _ := fetchEndpoint(t, n, "/caughtupz")
		return status == http.StatusOK
	})
	var done struct{ Changed int }
	if out := must(t, "cluster", "drain", "n3", "--force", "--json", "--config", n.Config); json.Unmarshal([]byte(out), &done) != nil || done.Changed != 1 {
		t.Errorf("cluster drain --json printed %q, want a JSON object that reports one change", out)
	}
	c.Nodes[1].Kill()
	waitFor(t, "/readyz to report the lost quorum", func(context.Context) bool {
		status, body := fetchEndpoint(t, n, "/readyz")
		return status == http.StatusServiceUnavailable && strings.Contains(body, "no quorum")
	})
	if status, body := fetchEndpoint(t, n, "/caughtupz"); status != http.StatusServiceUnavailable {
		t.Errorf("/caughtupz returns %d %s without a quorum", status, body)
	}
	if _, err := smtp.Dial(n.SMTP); err == nil || !strings.HasPrefix(err.Error(), "421") {
		t.Errorf("the greeting is %v, want 421", err)
	}
	if _, page := fetchEndpoint(t, n, "/metrics"); !strings.Contains(page, `quorumta_not_ready{reason="no_quorum"} 1`) {
		t.Error("/metrics does not report the reason no_quorum")
	}
	if out, _, _ := command(t, "cluster", "status", "--config", n.Config); !strings.Contains(out, "n1: not ready: no quorum") {
		t.Errorf("cluster status does not say that n1 is not ready:\n%s", out)
	}
	if err := c.Nodes[1].Start(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "mail to be accepted again", func(context.Context) bool {
		return testSubmit(n.SMTP, "a@client.example", "b@else.example", "\r\nhello\r\n") == nil
	})
}

// Peers that are silent may have a quorum behind a partition, but peers that were killed cannot.
func TestReadinessTellsKilledPeersFromSilentOnes(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: "127.0.0.1:9", Edit: shortDrain})
	n := c.Nodes[0]
	signalPeers := func(s syscall.Signal) {
		for _, peer := range c.Nodes[1:] {
			if err := peer.Signal(s); err != nil {
				t.Fatal(err)
			}
		}
	}
	awaitEnding := func(want string) {
		waitFor(t, "/readyz?fallback to end with "+want, func(context.Context) bool {
			_, body := fetchEndpoint(t, n, "/readyz?fallback")
			return strings.HasSuffix(strings.TrimSpace(body), want)
		})
	}
	signalPeers(syscall.SIGSTOP)
	awaitEnding("can be reached; clients are kept waiting")
	signalPeers(syscall.SIGCONT)
	// A peer that is killed with unread input resets its connection, which is no evidence.
	waitFor(t, "killed peers to be recognized", func(ctx context.Context) bool {
		must(t, "cluster", "wait", "--config", n.Config)
		for _, peer := range c.Nodes[1:] {
			peer.Kill()
		}
		var body string
		waitFor(t, "the loss of quorum", func(context.Context) bool {
			_, body = fetchEndpoint(t, n, "/readyz?fallback")
			return strings.HasPrefix(body, "no quorum")
		})
		for _, peer := range c.Nodes[1:] {
			if err := peer.Start(); err != nil {
				t.Fatal(err)
			}
		}
		return strings.Contains(body, "no quorum exists elsewhere")
	})
}

func TestBackupThroughPipes(t *testing.T) {
	t.Parallel()
	n := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: "127.0.0.1:9"}).Nodes[0]
	if err := testSubmit(n.SMTP, "a@client.example", "b@else.example", "\r\nhello\r\n"); err != nil {
		t.Fatal(err)
	}
	backup, summary, status := command(t, "cluster", "backup", "-", "--config", n.Config)
	if status != 0 || !strings.Contains(summary, "verified") {
		t.Fatalf("cluster backup - exited with status %d: %s", status, summary)
	}
	for input, want := range map[string]string{backup: "1 queued messages", backup[:len(backup)-1]: "standard input: the backup is damaged"} {
		inspect := exec.CommandContext(t.Context(), binary, "cluster", "inspect", "-")
		inspect.Stdin = strings.NewReader(input)
		out, err := inspect.CombinedOutput()
		if !strings.Contains(string(out), want) || (err == nil) != (input == backup) {
			t.Errorf("cluster inspect of %d of %d bytes: %s, want %q", len(input), len(backup), out, want)
		}
	}
	full := exec.CommandContext(t.Context(), "sh", "-c", `"$0" cluster backup - --config "$1" >/dev/full`, binary, n.Config)
	if out, err := full.CombinedOutput(); err == nil || !strings.Contains(string(out), "no space left") {
		t.Errorf("backup to a full disk: %v: %s, want the write error", err, out)
	}
}

func TestSuspendWarnsIfNoDestinationMatches(t *testing.T) {
	t.Parallel()
	n := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: "127.0.0.1:9"}).Nodes[0]
	if err := testSubmit(n.SMTP, "a@client.example", "b@else.example", "\r\nhello\r\n"); err != nil {
		t.Fatal(err)
	}
	listed := func(text string) func(context.Context) bool {
		return func(context.Context) bool {
			return strings.Contains(must(t, "site", "list", "--config", n.Config), text)
		}
	}
	waitFor(t, "the destination to appear", listed("127.0.0.1:9"))
	for name, warns := range map[string]bool{"127.0.0.1:10": true, "else.example": true, "[127.0.0.1]:9": false} {
		if _, errs, status := command(t, "site", "suspend", name, "--config", n.Config); status != 0 ||
			strings.Contains(errs, "matches no destination") != warns {
			t.Errorf("site suspend %s: status %d and %q, want status 0 and warning = %v", name, status, errs, warns)
		}
	}
	waitFor(t, "the destination to be suspended", listed(", suspended"))
	must(t, "site", "resume", "127.0.0.1:9", "--config", n.Config)
	waitFor(t, "the destination to be resumed", func(ctx context.Context) bool { return !listed(", suspended")(ctx) })
}
