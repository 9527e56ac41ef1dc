package e2e

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"quorumta/bench/harness"
)

const limited = `routers:
  - {name: polite, if: 'rcpt.domain == "polite.example"', hosts: ["%[1]s"], tls: "off"}
  - {name: rude, hosts: ["%[1]s"]}
sites:
  - {name: polite, if: router == "polite", connections: 3, messages_per_minute: 2100}
`

// Postfix counts the connections and messages of all nodes together, because they share an address. With
// matching limits on our side it rejects nothing; without them it enforces both of its limits.
func TestDestinationLimitsApplyAcrossNodes(t *testing.T) {
	// At 2100 messages per minute, the burst is 3% (63) and the rate 35 per second: 168 in three seconds.
	p := startPostfix(t, "them.example", "polite.example, rude.example", "", "none", "smtpd_client_event_limit_exceptions =",
		"smtpd_client_connection_count_limit = 3", "smtpd_client_message_rate_limit = 168", "anvil_rate_time_unit = 3s")
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Edit: func(_ string, config []byte) []byte {
		return routing.ReplaceAllLiteral(config, fmt.Appendf(nil, limited, p.address))
	}})
	send := func(each int, to string) {
		t.Helper()
		for _, n := range c.Nodes {
			d := dialSMTP(t, n.SMTP)
			for i := range each {
				d.sendMessage("me@us.example", to, "", "Subject: "+n.Name+" "+strconv.Itoa(i)+"\r\n\r\nx")
			}
		}
	}
	const connections, messages = "Connection concurrency limit exceeded", "Message delivery request rate limit exceeded"
	const each = 60
	send(each, "a@polite.example")
	waitFor(t, "all rate-limited mail to arrive", func(context.Context) bool { return len(p.subjects(t)) == 3*each })
	if n, m := p.logged(t, connections), p.logged(t, messages); n+m > 0 {
		t.Errorf("Postfix refused %d connections and %d messages, want none", n, m)
	}
	send(4*each, "a@rude.example")
	waitFor(t, "Postfix to refuse what has no limits", func(context.Context) bool {
		return p.logged(t, connections) > 0 && p.logged(t, messages) > 0
	})
}
