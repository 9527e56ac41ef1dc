package e2e

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

const priorities = `
sites:
  - {name: one, connections: 1}
priorities:
  - {name: bulk, if: 'header["Precedence"] == "bulk"', priority: -4}
`

// Mail that the sender marks as urgent overtakes queued mail, and mail that a rule gives low priority is not
// starved.
func TestUrgentMailGoesFirst(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	next := &smtptest.NextHop{OnData: func(smtptest.Message) error {
		<-release
		return nil
	}}
	c := startCluster(t, harness.ClusterOptions{
		Nodes: 1, Smarthost: next.Start(t),
		Edit: func(_ string, config []byte) []byte {
			text := strings.Replace(string(config), "tls: offer", "tls: offer, priority: loopback", 1)
			return append([]byte(text), priorities...)
		},
	})
	node := c.Nodes[0]
	d := dialWhenOffered(t, node.SMTP, "MT-PRIORITY")
	send := func(subject, parameter, field string) (id string) {
		t.Helper()
		return d.sendMessage(strings.ReplaceAll(subject, " ", "-")+"@example.org", "b@example.net", parameter, field+"Subject: "+subject+"\r\n\r\nx")
	}
	d.command("MAIL FROM:<a@example.org> MT-PRIORITY=10", 501)
	shows := func(id, desc string) func(context.Context) bool {
		return func(context.Context) bool {
			out, _, _ := command(t, "queue", "show", id, "--config", node.Config)
			return strings.Contains(out, desc)
		}
	}
	waitFor(t, "the only connection to be in use", shows(send("first", "", ""), "is being delivered"))
	for i := range 20 {
		send("bulk "+strconv.Itoa(i), " MT-PRIORITY=3", "Precedence: bulk\r\n")
	}
	for i := range 5 {
		send("usual "+strconv.Itoa(i), "", "")
	}
	id := send("urgent", " MT-PRIORITY=6", "")
	if out := must(t, "queue", "show", id, "--config", node.Config); !strings.Contains(out, "priority 6") {
		t.Errorf("queue show printed %s, want priority 6", out)
	}
	waitFor(t, "the message to wait for the only connection", shows(id, "waits for a connection"))
	close(release)
	waitFor(t, "all 27 messages to arrive", func(context.Context) bool { return len(next.Messages()) == 27 })
	var all []string
	for _, m := range next.Messages() {
		all = append(all, m.Subject())
	}
	at := func(desc string) int {
		return slices.IndexFunc(all, func(s string) bool { return strings.HasPrefix(s, desc) })
	}
	if i := at("urgent"); i < 0 || i > 3 {
		t.Errorf("the urgent message arrived as number %d, want it among the first 4: %v", i+1, all)
	}
	before := 0
	for _, s := range all[:10] {
		if strings.HasPrefix(s, "usual") {
			before++
		}
	}
	if before < 4 {
		t.Errorf("%d of the 5 normal messages are among the first 10, want at least 4: %v", before, all)
	}
	if i := at("bulk"); i < 0 || i > 10 {
		t.Errorf("no bulk message is among the first 11: %v", all)
	}
}
