package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/internal/formatversion"
	"quorumta/smtp/smtptest"
)

// startRetainingCluster starts three nodes that retain content and reject one sender. Their next hop rejects
// "bad" recipients and defers "later" ones.
func startRetainingCluster(t *testing.T) (*harness.Cluster, *deferringHop) {
	t.Helper()
	hop := newDeferringHop()
	return startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: hop.Start(t), Edit: func(_ string, config []byte) []byte {
		text := replaceOnce(t, string(config), "history: 7d", "history: 7d, content: 1h")
		return []byte(replaceOnce(t, text, "\n  rcpt:", "\n  rcpt:\n    - {name: strangers, if: sender.domain == \"partner.example\", do: reject}\n#"))
	}}), hop
}

// submitTo submits a message to a node and returns its ID.
func submitTo(t *testing.T, n *harness.Node, from, text string, to ...string) string {
	t.Helper()
	d := dialSMTP(t, n.SMTP)
	d.command("MAIL FROM:<"+from+">", 250)
	for _, address := range to {
		d.command("RCPT TO:<"+address+">", 250)
	}
	d.command("DATA", 354)
	reply := d.command(text+"\r\n.", 250)
	return reply[strings.LastIndexByte(reply, ' ')+1:]
}

// awaitCompleted waits until a message has left the queue and returns its "queue show" result.
func awaitCompleted(t *testing.T, n *harness.Node, id string) (show api.ShowResponse) {
	t.Helper()
	waitFor(t, id+" to end", func(context.Context) bool {
		show = api.ShowResponse{}
		decode(t, eventually(t, n, "queue", "show", id, "--json"), &show)
		return show.Message == nil
	})
	return show
}

// A cluster records rejections, content, statistics and the audit log, and still has most of them after a node
// dies.
func TestRejectionsStatisticsAndAuditLogAreRecorded(t *testing.T) {
	t.Parallel()
	c, hop := startRetainingCluster(t)
	first, second := c.Nodes[0], c.Nodes[1]
	awaitMembership(t, second.Config, 3, 3, 3)
	checkRejectionsAreFound(t, first, second)
	waitFor(t, "the new cluster to use the newest format version", func(context.Context) bool {
		var u upgrade
		decode(t, eventually(t, first, "cluster", "upgrade", "status", "--json"), &u)
		return u.Level == formatversion.Newest
	})
	checkResend(t, first, second, hop)
	checkDomainReroute(t, first, second)
	for range 3 {
		submitTo(t, first, "Shop@us.example", "Subject: waits\r\n\r\nx", "later@slow.example")
	}
	client := api.DialSocket(filepath.Join(filepath.Dir(second.Config), "admin.sock"))
	defer client.Close()
	waitFor(t, "the queue of the domain to be counted", func(ctx context.Context) bool {
		chart, err := client.Call(ctx, api.ProcChartShow, api.ChartRequest{Kind: "domain", Name: "slow.example", Period: "hour"})
		return err == nil && chart.Total.Deferred == 3 && chart.Points[59].Queue != nil && *chart.Points[59].Queue == 3
	})
	first.Kill()

	var top api.TopResponse
	decode(t, eventually(t, second, "top", "--by", "sender", "--last", "day", "--json"), &top)
	var rows []string
	for _, r := range top.Rows {
		rows = append(rows, fmt.Sprint(r.Name, " ", r.Messages, r.Recipients, r.Delivered, r.Failed, r.Rejected))
	}
	if want := []string{
		"me@us.example 4 5 4 1 0", "shop@us.example 3 3 0 0 0", "<> 1 1 1 0 0",
		"junk@other.example 1 1 0 0 0", "ann@partner.example 0 0 0 0 2", "big@big.example 0 0 0 0 1",
	}; !slices.Equal(rows, want) {
		t.Errorf("top senders = %q, want %q", rows, want)
	}
	var audit api.AuditResponse
	decode(t, eventually(t, second, "audit", "--class", "admin,mail", "--json"), &audit)
	var actions []string
	for _, a := range slices.Backward(audit.Records) {
		actions = append(actions, fmt.Sprintf("%s at %s: %s, %t", a.Action, a.Node, a.Reason, a.Error == ""))
	}
	if want := []string{
		"queue resend at n1: a typing error, true", "queue remove at n1: junk, true", "queue resend at n1: , false",
		"site reroute at n1: , false", "site reroute at n1: they move, true", "site reroute at n2: , true",
	}; !slices.Equal(actions, want) {
		t.Errorf("audit log = %q, want %q", actions, want)
	}
	if _, reply, _ := command(t, "search", "is:refused", "--config", second.Config); !strings.Contains(reply,
		"may be incomplete: cannot list the rejections recorded by n1") {
		t.Errorf("search is:refused printed %s, want a warning about the dead node", reply)
	}
	waitFor(t, "top to warn about the dead node", func(context.Context) bool {
		_, reply, _ := command(t, "top", "--config", second.Config)
		return strings.Contains(reply, "these nodes are down: n1")
	})
	eventually(t, second, "events", "--since", "1h")
	mustFail(t, 1, "rejections recorded by n1", "events", "--refused", "--config", second.Config)
}

func checkRejectionsAreFound(t *testing.T, at, other *harness.Node) {
	t.Helper()
	d := dialSMTP(t, at.SMTP)
	d.command("MAIL FROM:<big@big.example> SIZE=999999999999", 552)
	d.command("RCPT TO:<follows@x.example>", 503)
	d.command("MAIL FROM:<Ann@partner.example>", 250)
	d.command("RCPT TO:<maria@x.example>", 550)
	d.command("RCPT TO:<lena@x.example>", 550)
	d.command("DATA", 554)
	var found struct{ Refused api.Rejections }
	decode(t, must(t, "search", "is:refused", "--json", "--config", other.Config), &found)
	var all []string
	for _, r := range found.Refused.Rejections {
		all = append(all, fmt.Sprintf("%s %s %s %s %v %s %.3s", r.Node, r.Stage, r.Client, r.From, r.To, r.Rule, r.Reply))
	}
	if want := []string{
		"n1 rcpt 127.0.0.1 Ann@partner.example [lena@x.example] strangers 550", "n1 rcpt 127.0.0.1 Ann@partner.example [maria@x.example] strangers 550",
		"n1 mail 127.0.0.1 big@big.example []  552",
	}; !slices.Equal(all, want) {
		t.Errorf("rejections = %q, want %q", all, want)
	}
	if _, reply, _ := command(t, "search", "maria@x.example", "--config", other.Config); !strings.Contains(reply, "strangers") {
		t.Errorf("search for the recipient printed %s, want the rejecting rule", reply)
	}
	if events := eventually(t, other, "events", "--sender", "partner.example"); strings.Count(events, `"event":"refused"`) != 2 {
		t.Errorf("events for the sender = %s, want 2 rejections", events)
	}
}

func checkResend(t *testing.T, at, other *harness.Node, hop *deferringHop) {
	t.Helper()
	id := submitTo(t, at, "me@us.example", "Subject: again\r\n\r\n"+largeBody+"the end", "ok@x.example", "bad@x.example")
	if awaitCompleted(t, other, id).RetainedUntil == nil {
		t.Error("KeptUntil = nil, want the content retained")
	}
	var created api.ResendResponse
	decode(t, must(t, "queue", "resend", id, "--to", "good@x.example", "--reason", "a typing error", "--json", "--config", at.Config), &created)
	if accepted := awaitCompleted(t, other, string(created.ID)).History[0]; string(accepted.ResentOf) != id ||
		accepted.Reason != "a typing error" || !slices.Equal(accepted.To, []string{"good@x.example"}) {
		t.Errorf("first event of the resent message = %+v, %+v; want the original ID, the reason and the new recipient", accepted, accepted.Acceptance)
	}
	var copies []string
	for _, m := range hop.Messages() {
		if strings.HasSuffix(m.Content, "the end\r\n") {
			copies = append(copies, m.Content)
		}
	}
	if len(copies) != 2 || copies[0] != copies[1] {
		t.Errorf("%d copies arrived, want 2 identical ones", len(copies))
	}
	junk := submitTo(t, at, "junk@other.example", "Subject: junk\r\n\r\nx", "later@x.example")
	must(t, "queue", "remove", junk, "--reason", "junk", "--config", at.Config)
	mustFail(t, 1, "was not retained", "queue", "resend", junk, "--config", at.Config)
}

// checkDomainReroute verifies that a routing override set on one node applies to mail that another node
// accepts later.
func checkDomainReroute(t *testing.T, at, other *harness.Node) {
	t.Helper()
	elsewhere := new(smtptest.NextHop)
	mustFail(t, 1, "a:b:c", "site", "reroute", "new.example", "--host", "a:b:c", "--config", at.Config)
	must(t, "site", "reroute", "New.example.", "--host", elsewhere.Start(t), "--reason", "they move", "--config", at.Config)
	known := func(rerouted bool) {
		waitFor(t, "the other node to see the routing change", func(context.Context) bool {
			// Ignore the column widths, which depend on the destinations listed.
			words := strings.Fields(must(t, "site", "list", "--config", other.Config))
			return strings.Contains(strings.Join(words, " "), "domain new.example rerouted") == rerouted
		})
		time.Sleep(time.Second) // delivery polls routing overrides ten times a second
	}
	known(true)
	awaitCompleted(t, other, submitTo(t, other, "me@us.example", "Subject: rerouted\r\n\r\nx", "ann@NEW.example"))
	must(t, "site", "reroute", "new.example", "--clear", "--config", other.Config)
	known(false)
	awaitCompleted(t, other, submitTo(t, other, "me@us.example", "Subject: back\r\n\r\nx", "ann@new.example"))
	if got := elsewhere.Messages(); len(got) != 1 || !strings.Contains(got[0].Content, "Subject: rerouted") {
		t.Errorf("the other host received %+v, want only the rerouted message", got)
	}
}
