package e2e

import (
	"bytes"
	"context"
	"os"
	"regexp"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/bench/sink"
)

// Every node recognizes the host names of the others, even of one that is down, and check points to that list.
func TestMailForAnyNodesAccountsIsForwarded(t *testing.T) {
	t.Parallel()
	const router = `routers:
  - {name: accounts, if: rcpt.domain in hostnames, redirect: {data: '"ops@corp.example"'}}`
	c := startTrial(t, harness.TrialOptions{Nodes: 3, Sink: sink.Mode{Action: sink.Defer}, Edit: func(_ string, text []byte) []byte {
		return regexp.MustCompile(`(?m)^routers:.*`).ReplaceAllLiteral(text, []byte(router))
	}}).Cluster
	up, down := c.Nodes[0], c.Nodes[2]
	text, err := os.ReadFile(down.Config)
	if err != nil {
		t.Fatal(err)
	}
	host := strings.ToUpper(string(regexp.MustCompile(`(?m)^hostname: (\S+)`).FindSubmatch(text)[1]))
	send := func(n *harness.Node, to string) {
		waitFor(t, "a message to be accepted", func(context.Context) bool { return testSubmit(n.SMTP, "a@b.example", to, "Subject: x\r\n\r\n") == nil })
	}
	send(down, "other@b.example")
	awaitReplication(t, c) // a follower can learn of the committed name later than its owner
	down.Kill()
	send(up, "root@"+host)
	waitFor(t, "the message to be forwarded", func(context.Context) bool {
		out, _, _ := command(t, "queue", "list", "--json", "--config", up.Config)
		return strings.Contains(out, "ops@corp.example")
	})

	for condition, want := range map[string]bool{"in hostnames": false, "== hostname": true, `== "hostname"`: false} {
		if err := os.WriteFile(down.Config, bytes.Replace(text, []byte("in hostnames"), []byte(condition), 1), 0o600); err != nil {
			t.Fatal(err)
		}
		out, errs, status := command(t, "check", "--config", down.Config)
		if status != 0 || strings.Contains(out+errs, "router accounts tests hostname") != want {
			t.Errorf("check of %q exited with %d and printed %s%s; want a warning: %t", condition, status, out, errs, want)
		}
	}
}
