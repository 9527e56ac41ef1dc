package e2e

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// startPolicyService runs a policy service that defers clients whose HELO name starts with "new", and returns
// its address.
func startPolicyService(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = c.Close() }()
				const known = "PREPEND X-Greylist: known"
				action := known
				for s := bufio.NewScanner(c); s.Scan(); {
					switch line := s.Text(); {
					case strings.HasPrefix(line, "helo_name=new"):
						action = "DEFER_IF_PERMIT Come back"
					case line == "":
						_, _ = fmt.Fprintf(c, "action=%s\n\n", action)
						action = known
					}
				}
			}()
		}
	}()
	return l.Addr().String()
}

// Policy rules query the next hop and a policy service, both on a node and in "test session".
func TestPolicyQueriesNextHopAndPolicyService(t *testing.T) {
	t.Parallel()
	var requested atomic.Int64
	hop := &smtptest.NextHop{OnRcpt: func(_ smtptest.Message, to string) error {
		requested.Add(1)
		if !strings.HasPrefix(to, "ann@") {
			return smtptest.ReplyError("550 5.1.1 Not here")
		}
		return nil
	}}
	rows := fmt.Sprintf(`    - {name: away, if: '!rcpt.verified', do: reject, reply: "550 5.1.1 ${rcpt} is not there"}
    - {name: forged, if: '!sender.verified', do: reject, reply: "550 5.1.8 ${sender} is not there"}
    - {name: grey, verdict: 'policy_service("%s")'}
    - {name: loopback,`, startPolicyService(t))
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: hop.Start(t), Edit: func(_ string, config []byte) []byte {
		return bytes.Replace(config, []byte("    - {name: loopback,"), []byte(rows), 1)
	}})
	for range 2 {
		d := dialSMTP(t, c.Nodes[0].SMTP)
		d.command("MAIL FROM:<ann@example.net>", 250)
		if text := d.command("RCPT TO:<bob@example.org>", 550); !strings.Contains(text, "bob@example.org is not there") {
			t.Errorf("RCPT reply = %q, want that bob@example.org is not there", text)
		}
		d.command("RCPT TO:<ann@example.org>", 250)
		d.command("RSET", 250)
		d.command("MAIL FROM:<bob@example.net>", 250)
		if text := d.command("RCPT TO:<ann@example.org>", 550); !strings.Contains(text, "bob@example.net is not there") {
			t.Errorf("RCPT reply = %q, want that bob@example.net is not there", text)
		}
		d.command("RSET", 250)
		d.command("EHLO new.example", 250)
		d.command("MAIL FROM:<>", 250)
		if text := d.command("RCPT TO:<ann@example.org>", 451); !strings.Contains(text, "Come back") {
			t.Errorf("RCPT reply = %q, want the policy service's text", text)
		}
	}
	if n := requested.Load(); n != 4 {
		t.Errorf("the next hop received %d callouts, want 4: one for each address", n)
	}
	script := filepath.Join(t.TempDir(), "dialogue")
	if err := os.WriteFile(script, []byte("EHLO new.example\nMAIL FROM:<ann@example.net>\nRCPT TO:<bob@example.org>\nRCPT TO:<ann@example.org>\nQUIT\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	out := must(t, "test", "session", "--config", c.Nodes[0].Config, "--from", "127.0.0.1", script)
	for _, want := range []string{
		"lookup: does the next hop accept bob@example.org: false", "lookup: does the next hop accept ann@example.net: true",
		"DEFER_IF_PERMIT Come back", "grey matches: defer 451 4.7.1 Come back",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing in\n%s", want, out)
		}
	}
}
