package e2e

import (
	"context"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// A message with a future release time (RFC 4865) waits until then and shows that reason. Another node
// releases it if the accepting node dies.
func TestFutureReleaseSurvivesNodeFailure(t *testing.T) {
	t.Parallel()
	var next smtptest.NextHop
	c := startCluster(t, harness.ClusterOptions{
		Nodes: 3, Smarthost: next.Start(t),
		Edit: func(_ string, config []byte) []byte {
			return []byte(strings.Replace(string(config), "tls: offer", "tls: offer, future_release: {from: loopback, max: 1d}", 1))
		},
	})
	d := dialSMTP(t, c.Nodes[0].SMTP)
	if !strings.Contains(d.offers, "FUTURERELEASE 86400 ") {
		t.Fatalf("EHLO reply = %s, want FUTURERELEASE 86400", d.offers)
	}
	d.command("MAIL FROM:<a@example.org> HOLDFOR=90000", 501)
	const hold = 8 * time.Second
	start := time.Now()
	id := d.sendMessage("a@example.org", "b@example.net", " HOLDFOR=8", "Subject: later\r\n\r\nx")
	waitFor(t, "another node to show the wait reason", func(context.Context) bool {
		out, _, status := command(t, "queue", "show", id, "--config", c.Nodes[1].Config)
		return status == 0 && strings.Contains(out, "waits for the release time that the sender requested")
	})
	c.Nodes[0].Kill()
	waitFor(t, "the message to be delivered", func(context.Context) bool { return len(next.Messages()) == 1 })
	if early := hold - time.Since(start); early > 0 {
		t.Errorf("the message was released %v early", early)
	}
}
