package e2e

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// n3 is missing from its smarthost's mynetworks. The test and the periodic check both find that without sending mail.
func TestDeliveryTestAgainstPostfix(t *testing.T) {
	t.Parallel()
	cert, key := smtptest.WriteKeyPair(t, "them.example")
	hop := smtptest.StartPostfix(t, "", "mynetworks = 127.0.9.1, 127.0.9.2", "smtpd_tls_security_level = encrypt",
		"smtpd_tls_cert_file = "+cert, "smtpd_tls_key_file = "+key)
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: hop.Address, CheckNextHops: true, Edit: func(node string, config []byte) []byte {
		text := string(config) + "next_hop_check: {recipients: [bob@them.example]}\n"
		return fmt.Appendf([]byte(text), "transports: [{name: smtp, smtp: {source: '\"127.0.9.%s\"', tls: {ca: %q}}}]\n", node[1:], cert)
	}})
	args := []string{"test", "delivery", "bob@them.example", "--config", c.Nodes[0].Config}
	expect := func(args []string, want int, patterns ...string) {
		t.Helper()
		out, errs, status := command(t, args...)
		t.Logf("%s%s", out, errs)
		for _, pattern := range patterns {
			if status != want || !regexp.MustCompile(pattern).MatchString(out) {
				t.Errorf("%v: status %d, want %d and a match for %q", args, status, want, pattern)
			}
		}
	}
	checkFails := func(n *harness.Node) bool {
		return strings.Contains(metricsOf(t, n), `reply="recipient: 554 5.7.1`)
	}
	mustFail(t, 2, "not a valid email address", "test", "delivery", "bob")
	waitFor(t, "all nodes to take part", func(context.Context) bool {
		out, _, _ := command(t, args...)
		return strings.Contains(out, "failed on n3; ok on n1, n2.")
	})
	expect(args, 1, `tls +ok +ok +ok +TLS.* verified`, `n3: from 127.0.9.3 `, `recipient +ok +ok +FAILED`, `n3: 554 5.7.1 .*Access denied`)
	must(t, "reload", "--config", c.Nodes[2].Config) // starts the periodic check at once
	waitFor(t, "the check to fail on n3", func(context.Context) bool { return checkFails(c.Nodes[2]) })

	setMynetworks(t, hop, "127.0.0.0/8")
	waitFor(t, "the test and the check to pass", func(context.Context) bool {
		_, _, status := command(t, args...)
		return status == 0 && !checkFails(c.Nodes[2])
	})
	var report api.DeliveryTest
	decode(t, must(t, append(args, "--send", "--json")...), &report)
	if m := report.Message; m == nil || m.Result != api.TestOK || !slices.ContainsFunc(m.History, func(e api.Event) bool { return e.Event == "delivered" }) {
		t.Fatalf("the message was not followed to its delivery: %+v", m)
	}
	id := string(report.Message.ID)
	if got := hop.AwaitMessages(t, 1); len(got) != 1 || !strings.Contains(got[0], id) {
		t.Errorf("Postfix has received %q, want only message %s", got, id)
	}
	waitFor(t, "the audit record", func(context.Context) bool {
		out := must(t, "audit", "--config", c.Nodes[1].Config)
		return regexp.MustCompile(`test delivery.*bob@them.example.*` + id).MatchString(out)
	})
	expect([]string{"test", "delivery", "no@them.example", "--send", "--config", c.Nodes[0].Config}, 1, `failed no@them.example.*554`, "was not delivered")

	c.Nodes[2].Kill()
	expect(args, 75, `recipient +ok +ok +- `, "unknown on n3; ok on n1, n2")
}
