package presenter

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestDeliveriesShowTLSAndDKIM(t *testing.T) {
	for want, attempt := range map[string]api.AttemptDetails{
		"TLS 1.3 TLS_AES_128_GCM_SHA256, verified with DANE|DKIM signature of x.example, selector a|DKIM signature of y.example, selector b.c": {
			IP: "192.0.2.1", TLS: "TLS 1.3 TLS_AES_128_GCM_SHA256 dane", DKIM: "a._domainkey.x.example b.c._domainkey.y.example",
		},
		"Sent without TLS|No DKIM signature added": {IP: "192.0.2.1", DKIM: api.Unsigned},
		"": {Transport: "maildir"}, // no connection, and recorded by an older version
	} {
		var lines []string
		for _, l := range securityByRecipient([]api.Event{{Event: "delivered", Recipient: "r", AttemptDetails: &attempt}})["r"] {
			lines = append(lines, l.String())
		}
		if got := strings.Join(lines, "|"); got != want {
			t.Errorf("%+v is described as %q, want %q", attempt, got, want)
		}
	}
}

func TestGreylistingIsNamed(t *testing.T) {
	for _, c := range []struct {
		host, reply string
		want        bool
	}{
		{"", "450 4.2.0 <a@x.example>: Recipient address rejected: Greylisted, see https://postgrey.example/", true},
		{"", "451 4.7.1 Greylisting in action, please come back later", true}, {"", "450 4.7.1 Greylisted, try again in 5m0s", true},
		{"eu-smtp-inbound-1.mimecast.com", "451 Internal resource temporarily unavailable", true},
		{"mx.example", "451 Internal resource temporarily unavailable", false},
		{"", "550 5.7.1 greylisting failed", false}, {"", "452 4.2.2 <greylist@x.example>: mailbox is full", false},
	} {
		reason := failureReasonAt(c.host, "recipient", c.reply)
		state := deferralState(&api.Event{AttemptDetails: &api.AttemptDetails{Host: c.host, Reply: c.reply}})
		if strings.Contains(reason, "greylisting") != c.want || (state == stateGreylisted) != c.want {
			t.Errorf("%q from %q is shown as %s because %s, want greylisting: %t", c.reply, c.host, state.Label(), reason, c.want)
		}
	}
}
