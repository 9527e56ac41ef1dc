package e2e

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/delivery/explain"
	"quorumta/internal/testenv"
)

// Any node can explain a deferred message: each router's decision, the TLS policy, limits and egress settings,
// the state of the host, the retry rule, the delay warning and any suspension.
func TestEveryDecisionIsExplained(t *testing.T) {
	t.Parallel()
	dead := testenv.ReserveAddress(t).String() // refuses connections
	rows := `transports:
  - {name: nowhere, discard: {}}
  - {name: partner, smtp: {helo: '"out.us.example"'}}
sites: [{name: careful, connections: 3, messages_per_minute: 600}]
routers:
  - {name: sales, if: 'rcpt.domain == "sales.example"', accept: nowhere}
  - {name: rest, hosts: ["` + dead + `"], transport: partner, tls: require}
`
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Edit: func(_ string, config []byte) []byte {
		text := string(routing.ReplaceAllLiteral(config, []byte(rows)))
		return []byte(replaceOnce(t, text, "retry:\n", "retry:\n  - {name: hurry, errors: [refused], steps: [F 1h 20m], warn_after: [30m]}\n"))
	}})
	waitFor(t, "the suspension to be accepted", func(context.Context) bool { // all members must have reported their format version
		_, _, status := command(t, "site", "suspend", "other.example", "--domain", "--config", c.Nodes[1].Config)
		return status == 0
	})
	if err := testSubmit(c.Nodes[0].SMTP, "me@us.example", "a@them.example", "Subject: x\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	var page api.ListResponse
	waitFor(t, "the message to be deferred", func(ctx context.Context) bool {
		return c.Query(ctx, &page, "queue", "list", "--state", "deferred") == nil && len(page.Messages) == 1
	})
	id := string(page.Messages[0].ID)
	waitFor(t, "the leader to report connection usage", func(context.Context) bool { // an attempt makes the leader load the destination
		must(t, "queue", "retry", id, "--config", c.Nodes[0].Config)
		out := must(t, "queue", "show", id, "--routes", "--config", c.Nodes[0].Config)
		return regexp.MustCompile(`\d of \d+ connections in use on this node\n.*rule careful: 3 connections, 600 messages per minute; \d connections on this node`).MatchString(out)
	})
	for i := range c.Nodes {
		awaitExplanation(t, c.Nodes[i].Config, id,
			`sales: skipped, if: rcpt.domain == "sales.example" is false`,
			"rest: accepted",
			"→ delivered by transport partner, TLS: require",
			"127.0.0.1 ["+strings.Replace(dead, ":", "]:", 1)+" group 0",
			`failing since \d.*, most recently on node \S+: .*refused; next attempt \d.*; retry rule hurry, step F 1h 20m`,
			"TLS is encrypted; tls: require; DANE: on, an IP address cannot have TLSA records; MTA-STS: off",
			"outbound: EHLO out.us.example",
			`rule careful: 3 connections, 600 messages per minute`,
			"retry rule hurry, step F 1h 20m; bounces at the first failure after ",
			"the sender gets a delay warning at the first attempt after ",
		)
	}
	must(t, "site", "suspend", "127.0.0.1", "--reason", "they asked", "--config", c.Nodes[1].Config)
	awaitExplanation(t, c.Nodes[2].Config, id, "waiting: site 127.0.0.1 is suspended by .*: they asked")
	var show api.ShowResponse
	decode(t, must(t, "queue", "show", id, "--routes", "--config", c.Nodes[2].Config, "--json"), &show)
	var trace explain.Trace
	decode(t, string(show.Message.Recipients[0].Route), &trace)
	if trace.Router != "rest" || len(trace.Steps) != 2 || len(trace.Hosts) != 1 || trace.Hosts[0].TLS.Level != "encrypted" || trace.Hosts[0].Failure == "" {
		t.Errorf("route = %+v, want router rest, 2 steps and one failing host that requires encryption", trace)
	}
	must(t, "site", "resume", "127.0.0.1", "--config", c.Nodes[1].Config)
	out := must(t, "test", "address", "a@them.example", "--sender", "me@us.example", "--config", c.Nodes[0].Config)
	for _, want := range []string{
		"rest: accepted\n", "outbound: EHLO out.us.example\n", "rule careful: 3 connections", "return path <me@us.example>\n", "retry rule hurry for refused, ",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("test address has no %q in\n%s", want, out)
		}
	}
	if out := must(t, "test", "retry", "a@them.example", "--error", "timeout", "--config", c.Nodes[0].Config); !strings.Contains(out,
		"hurry: passes, errors: the rule applies only to refused\n") {
		t.Errorf("test retry printed %s, want rule hurry skipped", out)
	}
	var plain api.ShowResponse
	decode(t, must(t, "queue", "show", id, "--config", c.Nodes[2].Config, "--json"), &plain)
	if r := plain.Message.Recipients[0]; r.Route != nil || r.WaitReason == nil {
		t.Error("queue show without --routes: want a wait reason and no route")
	}
}

// awaitExplanation waits until "queue show --routes" matches every pattern in want. Square brackets in the
// patterns are literal.
func awaitExplanation(t *testing.T, config, id string, want ...string) {
	t.Helper()
	var out, missing string
	check := func(context.Context) bool {
		var status int
		if out, _, status = command(t, "queue", "show", id, "--routes", "--config", config); status != 0 {
			return false
		}
		for _, w := range want {
			w = strings.NewReplacer("[", `\[`, "]", `\]`).Replace(w)
			if missing = w; !regexp.MustCompile(w).MatchString(out) {
				return false
			}
		}
		return true
	}
	defer func() {
		if t.Failed() {
			t.Logf("no %s in\n%s", missing, out)
		}
	}()
	waitFor(t, "the node to explain the message", check)
}
