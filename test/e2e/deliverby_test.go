package e2e

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// enableDeliverBy edits a configuration to offer DELIVERBY to local clients.
func enableDeliverBy(_ string, config []byte) []byte {
	return []byte(strings.Replace(string(config), "tls: offer", "tls: offer, deliver_by: {from: loopback, min: 2s}", 1))
}

// A message is returned at its DELIVERBY deadline even if the node that accepted it has died.
func TestDeliverByDeadlineSurvivesNodeFailure(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: testenv.ReserveAddress(t).String(), Edit: enableDeliverBy})
	d := dialWhenOffered(t, c.Nodes[0].SMTP, "DELIVERBY 2")
	d.command("MAIL FROM:<a@example.org> BY=1;R", 555)
	const left = 10 * time.Second
	start := time.Now()
	id := d.sendMessage("a@example.org", "b@example.net", " BY=10;R", "Subject: soon\r\n\r\nx")
	shows := func(desc string) func(context.Context) bool {
		return func(context.Context) bool {
			out, _, status := command(t, "queue", "show", id, "--config", c.Nodes[1].Config)
			return status == 0 && strings.Contains(out, desc)
		}
	}
	waitFor(t, "another node to show the delivery deadline", shows("bounce unless delivered by "))
	c.Nodes[0].Kill()
	waitFor(t, "the message to expire", shows("expired"))
	if early := left - time.Since(start); early > 0 {
		t.Errorf("the message was returned %v before its deadline", early)
	}
}

// The remaining DELIVERBY time is passed to a next hop that supports it. Postfix does not, so a message in
// return mode bounces, and for one in notify mode the sender gets a "relayed" DSN.
func TestDeliverByIsPassedToNextHop(t *testing.T) {
	t.Parallel()
	server := smtptest.StartPostfix(t, "")
	second := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: server.Address, Edit: enableDeliverBy})
	first := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: second.Nodes[0].SMTP, Edit: enableDeliverBy})
	dialWhenOffered(t, second.Nodes[0].SMTP, "DELIVERBY")
	d := dialWhenOffered(t, first.Nodes[0].SMTP, "DELIVERBY")
	start := time.Now().Truncate(time.Second)
	d.sendMessage("me@them.example", "r@them.example", " BY=3600;R", "Subject: back\r\n\r\nx")
	d.sendMessage("me@them.example", "n@them.example", " BY=3600;N", "Subject: told\r\n\r\nx")
	var arrived []string
	for _, text := range server.AwaitMessages(t, 3) {
		switch {
		case strings.Contains(text, "Action: failed"):
			arrived = append(arrived, "failed")
			if !strings.Contains(text, "Status: 5.4.7") || !strings.Contains(text, "n@them.example") && !strings.Contains(text, "r@them.example") {
				t.Errorf("DSN is\n%s\nwant status 5.4.7 and the recipient", text)
			}
			by := regexp.MustCompile(`Deliver-By-Date: (.*)`).FindStringSubmatch(text)
			if by == nil {
				t.Fatalf("DSN has no Deliver-By-Date:\n%s", text)
			}
			at, err := time.Parse(time.RFC1123Z, strings.TrimSpace(by[1]))
			if err != nil || at.Before(start.Add(time.Hour-2*time.Second)) || at.After(time.Now().Add(time.Hour)) {
				t.Errorf("Deliver-By-Date = %v, %v; want one hour after submission", at, err)
			}
		case strings.Contains(text, "Action: relayed"):
			arrived = append(arrived, "relayed")
		case strings.Contains(text, "Subject: told"):
			arrived = append(arrived, "told")
		default:
			t.Errorf("unexpected message at Postfix:\n%s", text)
		}
	}
	for _, want := range []string{"failed", "relayed", "told"} {
		if !strings.Contains(strings.Join(arrived, " "), want) {
			t.Errorf("%s is not among %q", want, arrived)
		}
	}
	waitFor(t, "both queues to be empty", func(ctx context.Context) bool {
		var a, b harness.QueueCount
		return first.Query(ctx, &a, "queue", "count") == nil && second.Query(ctx, &b, "queue", "count") == nil && a.Total+b.Total == 0
	})
}
