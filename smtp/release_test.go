package smtp_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorumta/policy"
	"quorumta/smtp"
)

// FUTURERELEASE is offered to and recorded for clients of the permitted network only.
func TestFutureRelease(t *testing.T) {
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
			o.Listeners[0].MaxHold, o.Listeners[0].HoldFrom = time.Hour, "inside"
		})
	}
	h := run("127.0.0.0/8")
	c := h.dial()
	c.expectReply("220")
	if got := c.command("EHLO x", "250"); !strings.Contains(got, "FUTURERELEASE 3600 2026-03-01T13:00:00Z") {
		t.Errorf("EHLO reply = %q, want FUTURERELEASE with its limits", got)
	}
	c.command("MAIL FROM:<a@example.net> HOLDFOR=3601", "501 5.5.4")
	c.command("MAIL FROM:<a@example.net> HOLDUNTIL=2026-03-01T12:30:00Z", "250")
	c.command("RSET", "250")
	c.command("MAIL FROM:<a@example.net> HOLDFOR=60", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("DATA", "354")
	id := idOf(t, c.command("\r\nx\r\n.", "250 2.0.0 Ok: queued as "))
	if due := h.accepted(id).Due; !due.Equal(now.Add(time.Minute)) {
		t.Errorf("Due = %v, want a minute from now", due)
	}
	c.command("MAIL FROM:<a@example.net> HOLDFOR=60 XQUEUEONLY", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("DATA", "354")
	id = idOf(t, c.command("\r\nx\r\n.", "250 2.0.0 Ok: queued as "))
	if a := h.accepted(id); !a.Due.Equal(now.Add(time.Minute)) || !a.NotBefore().IsZero() {
		t.Errorf("queue-only message: Due = %v, NotBefore() = %v; want a minute from now and zero", a.Due, a.NotBefore())
	}
	// Parameters do not carry over to the next transaction.
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("DATA", "354")
	id = idOf(t, c.command("\r\nx\r\n.", "250 2.0.0 Ok: queued as "))
	if due := h.accepted(id).Due; !due.IsZero() {
		t.Errorf("Due = %v, want zero", due)
	}

	c = run("10.0.0.0/8").dial()
	c.expectReply("220")
	if got := c.command("EHLO x", "250"); strings.Contains(got, "FUTURERELEASE") {
		t.Errorf("EHLO reply = %q, want no FUTURERELEASE", got)
	}
	c.command("MAIL FROM:<a@example.net> HOLDFOR=60", "555 5.5.4")
}
