package smtp_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp"
)

// DELIVERBY is offered to and recorded for clients of the permitted network only.
func TestDeliverBy(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	run := func(net string) *testServer {
		return open(t, func(o *smtp.Options) {
			o.Now = func() time.Time { return now }
			o.Policy = testPolicy(t, `rcpt.domain == "example.org"`)
			env, err := policy.NewEnv(map[string][]netip.Prefix{"inside": {netip.MustParsePrefix(net)}}, nil)
			if err != nil {
				t.Fatal(err)
			}
			o.Policy.Env = env
			o.Listeners[0].DeliverByFrom, o.Listeners[0].MinDeliverBy = "inside", time.Minute
		})
	}
	h := run("127.0.0.0/8")
	c := h.dial()
	c.expectReply("220")
	if got := c.command("EHLO x", "250"); !strings.Contains(got, "DELIVERBY 60") {
		t.Errorf("EHLO reply = %q, want DELIVERBY 60", got)
	}
	c.command("MAIL FROM:<a@example.net> BY=59;R", "555 5.5.4")
	c.command("MAIL FROM:<a@example.net> BY=59", "501 5.5.4")
	for _, s := range []struct {
		parameter string
		want      mail.DeliverBy
	}{
		{" BY=3600;RT", mail.DeliverBy{At: now.Add(time.Hour), Return: true, Trace: true}},
		{" BY=-5;N", mail.DeliverBy{At: now.Add(-5 * time.Second)}},
		{"", mail.DeliverBy{}}, // parameters do not carry over to the next transaction
	} {
		c.command("MAIL FROM:<a@example.net>"+s.parameter, "250")
		c.command("RCPT TO:<b@example.org>", "250")
		c.command("DATA", "354")
		id := idOf(t, c.command("\r\nx\r\n.", "250 2.0.0 Ok: queued as "))
		if got := h.accepted(id).Envelope.DeliverBy; got != s.want {
			t.Errorf("%s: recorded DeliverBy = %+v, want %+v", s.parameter, got, s.want)
		}
	}

	c = run("10.0.0.0/8").dial()
	c.expectReply("220")
	if got := c.command("EHLO x", "250"); strings.Contains(got, "DELIVERBY") {
		t.Errorf("EHLO reply = %q, want no DELIVERBY", got)
	}
	c.command("MAIL FROM:<a@example.net> BY=60;N", "555 5.5.4")
}
