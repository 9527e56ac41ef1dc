package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// Postfix and Exim accept a message, have its recipient rejected by their own next hop, and send us a bounce.
// The bounce is recorded in the message's history and reaches the sender.
func TestBouncesOfRealServers(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "batv.1")
	if err := os.WriteFile(key, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := newCluster(t, harness.ClusterOptions{Binary: binary, Dir: filepath.Join(t.TempDir(), "cluster"), Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	n, origin := c.Nodes[0], new(smtptest.NextHop)
	// Our node is also their next hop.
	postfix, exim := smtptest.StartPostfix(t, n.SMTP), smtptest.StartExim(t, n.SMTP)
	config, err := os.ReadFile(n.Config)
	if err != nil {
		t.Fatal(err)
	}
	config = routing.ReplaceAllLiteral(config, fmt.Appendf(nil, `routers:
  - {name: home, if: 'rcpt.domain == "us.example"', hosts: [%q]}
  - {name: hidden, if: 'rcpt.local == "hidden-ann"', hosts: [%[2]q], headers_remove: [Received]}
  - {name: postfix, if: 'rcpt.domain == "postfix.example"', hosts: [%[2]q]}
  - {name: exim, hosts: [%[3]q]}
batv: {if: 'sender.local == "signed"', keys: {1: %[4]s}, key: 1, with_id: true}
`, origin.Start(t), postfix.Address, exim.Address, key))
	config = []byte(replaceOnce(t, string(config), "    - {name: loopback,",
		"    - {name: gone, if: 'client.helo == \"them.example\" && rcpt.domain != \"us.example\"', do: reject, reply: 550 5.1.1 nobody of that name}\n    - {name: loopback,"))
	if err := os.WriteFile(n.Config, config, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{}
	for _, to := range []string{"ann@postfix.example", "ann@exim.example"} {
		want[dialSMTP(t, n.SMTP).sendMessage("shop@us.example", to, "", "Subject: plain\r\n\r\nx")] = to
		want[dialSMTP(t, n.SMTP).sendMessage("shop@us.example", to, " RET=HDRS", "Subject: header\r\n\r\nx")] = to
	}
	// Without our Received header, only the return path identifies the message.
	want[dialSMTP(t, n.SMTP).sendMessage("signed@us.example", "hidden-ann@postfix.example", "", "Subject: signed\r\n\r\nx")] = "hidden-ann@postfix.example"
	waitFor(t, "the bounces to reach their senders", func(context.Context) bool { return len(origin.Messages()) == len(want) })
	for id, to := range want {
		var got []string
		for line := range strings.Lines(must(t, "events", "--id", id, "--config", n.Config)) {
			var e struct{ Event, Recipient, Status, Reply, Host string }
			if decode(t, line, &e); e.Event == "bounce_received" {
				got = append(got, e.Recipient, e.Status, e.Host, e.Reply)
			}
		}
		if !slices.Equal(got, []string{to, "5.1.1", "them.example", "550 5.1.1 nobody of that name"}) {
			t.Errorf("bounce_received events for %s = %q, want one with the 550 5.1.1 reply", to, got)
		}
	}
	if t.Failed() {
		t.Log(origin.Messages())
	}
}
