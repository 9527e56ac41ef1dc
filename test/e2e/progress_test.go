package e2e

import (
	"context"
	"maps"
	"strings"
	"testing"

	"quorumta/bench/harness"
)

// Postfix accepts two of a message's recipients, rejects one and defers one. After all nodes are killed and
// restarted, the deferred recipient gets the message, nobody gets it twice, and the sender gets one DSN.
func TestRecipientProgressSurvivesKillingAllNodes(t *testing.T) {
	t.Parallel()
	p := startPostfix(t, "them.example", "them.example", "", "none",
		"smtpd_recipient_restrictions = check_recipient_access inline:{{later@them.example = 450 4.2.0 not now}, {no@them.example = 550 5.1.1 unknown}}")
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: p.address, Edit: quickRetry})
	d := dialSMTP(t, c.Nodes[0].SMTP)
	d.command("MAIL FROM:<me@them.example>", 250)
	for _, to := range []string{"a", "b", "no", "later"} {
		d.command("RCPT TO:<"+to+"@them.example>", 250)
	}
	d.command("DATA", 354)
	d.command("Subject: x\r\n\r\nx\r\n.", 250)
	waitFor(t, "three deliveries and one deferral in the history", func(ctx context.Context) bool {
		lines, err := c.Events(ctx)
		return err == nil && strings.Count(string(lines), `"event":"delivered"`) == 3 && strings.Contains(string(lines), `"event":"deferred"`)
	})
	c.Kill()
	p.set(t, "smtpd_recipient_restrictions =")
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	waitEmpty(t, c)
	p.awaitIdle(t)
	got := map[string]int{}
	for _, text := range p.received(t) {
		_, to, _ := strings.Cut(text, "\nDelivered-To: ")
		to, _, _ = strings.Cut(to, "\n")
		got[to]++
	}
	if want := map[string]int{"a@them.example": 1, "b@them.example": 1, "later@them.example": 1, "me@them.example": 1}; !maps.Equal(got, want) {
		t.Errorf("Postfix received messages for %v, want %v", got, want)
	}
}
