package e2e

import (
	"slices"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// A relay that rewrites all outside recipients sends no bounce to an outside sender.
func TestRecipientRewritesCoverBounces(t *testing.T) {
	t.Parallel()
	const rule = `rewrites: [{name: catch, if: 'address.domain != "corp.example"', to: '"qa@corp.example"', in: [envelope_to]}]` + "\n"
	hop := &smtptest.NextHop{OnRcpt: rejectGone}
	o := harness.ClusterOptions{Nodes: 1, Smarthost: hop.Start(t), Edit: func(_ string, config []byte) []byte { return append(config, rule...) }}
	c := startPreparedCluster(t, o, func(*testing.T, string) {})
	dialSMTP(t, c.Nodes[0].SMTP).sendMessage("customer@else.example", "gone@corp.example", "", "Subject: order\r\n\r\nx")
	waitEmpty(t, c)
	var recipients []string
	for _, m := range hop.Messages() {
		recipients = append(recipients, m.To...)
	}
	if !slices.Equal(recipients, []string{"qa@corp.example"}) {
		t.Errorf("the bounce went to %q, want qa@corp.example", recipients)
	}
}
