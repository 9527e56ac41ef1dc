package smtp_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// openWithConnectRule starts a server with the given connection rule.
func openWithConnectRule(t *testing.T, d smtp.Decision, err error) *testServer {
	t.Helper()
	return open(t, func(o *smtp.Options) {
		o.Policy.Connect = stage(func(_ context.Context, m *smtp.StageInput) (smtp.Decision, error) {
			if m.Input.ClientIP.String() != "127.0.0.1" || m.Input.Listener != "mx" {
				t.Errorf("the rule saw client %s at listener %s, want 127.0.0.1 at mx", m.Input.ClientIP, m.Input.Listener)
			}
			return d, err
		})
	})
}

func TestConnectionsAreRefused(t *testing.T) {
	refused := policy.Decision{Rule: "listed", Verdict: policy.Reject, Reply: mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "You are listed"}}
	for want, d := range map[string]policy.Decision{
		"554 5.7.1 You are listed":       refused,
		"421 4.7.1 Deferred by policy, ": {Rule: "later", Verdict: policy.Defer},
		"220 relay1.example.com":         {Rule: "friends", Verdict: policy.Accept},
	} {
		h := openWithConnectRule(t, smtp.Decision{Decision: d}, nil)
		c := h.dial()
		c.expectReply(want)
		if want[0] != '2' {
			c.expectClose()
			continue
		}
		c.command("EHLO x", "250")
		c.command("MAIL FROM:<a@example.net>", "250")
		c.command("RCPT TO:<b@example.com>", "550 5.7.1 Relaying denied") // accepting the connection does not permit relaying
	}
	c := openWithConnectRule(t, smtp.Decision{}, context.DeadlineExceeded).dial()
	c.expectReply("421 4.3.5")
	c.expectClose()
}

// A client that talks before the greeting is not following the protocol.
func TestEarlyTalkersAreRejected(t *testing.T) {
	h := openWithConnectRule(t, smtp.Decision{Delay: 2 * time.Second}, nil)
	patient, impatient := h.dial(), h.dial()
	start := time.Now()
	impatient.write("EHLO x\r\n")
	impatient.expectReply("554 5.5.0")
	impatient.expectClose()
	patient.expectReply("220")
	if elapsed := time.Since(start); elapsed < time.Second {
		t.Errorf("greeted after %v, want at least 1s", elapsed)
	}
	patient.command("EHLO x", "250")
	patient.send("x\r\n")
}

// Recipient rules can replace a recipient or add a copy.
func TestRulesRedirectRecipients(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.Policy.Rcpt = stage(func(_ context.Context, m *smtp.StageInput) (smtp.Decision, error) {
			d := smtp.Decision{Rule: "all", Verdict: policy.Accept}
			effects := rules.EvaluatedEffects{Rule: "service", Handling: mail.Handling{Add: []string{"X-For: " + m.Input.Rcpt.Local}}}
			switch m.Input.Rcpt.Local {
			case "old":
				effects.To = []mail.Address{{Local: "new", Domain: "example.org"}}
			case "seen":
				effects.Copies = []mail.Address{{Local: "archive", Domain: "example.org"}}
			}
			d.Effects = []rules.EvaluatedEffects{effects}
			return d, nil
		})
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
	for _, local := range []string{"plain", "old", "seen"} {
		c.command("RCPT TO:<"+local+"@example.org>", "250")
	}
	c.command("DATA", "354")
	a := h.accepted(idOf(t, c.command("x\r\n.", "250 2.0.0 Ok: queued as ")))
	var got []string
	for i, r := range a.Envelope.Recipients {
		got = append(got, r.Address.Local)
		for _, x := range a.PolicyActions {
			if x.AppliesTo(uint32(i)) {
				got = append(got, x.Handling.Add...)
			}
		}
	}
	if want := "plain, X-For: plain, new, X-For: old, seen, X-For: seen, archive"; strings.Join(got, ", ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

// The effects of connection rules apply to all mail, and those of recipient rules to one recipient.
func TestRuleEffectsAreRecorded(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.Policy.Connect = stage(func(context.Context, *smtp.StageInput) (smtp.Decision, error) {
			vars := mail.Vars{{Name: "from", Text: "outside"}}
			return smtp.Decision{Vars: vars, Effects: []rules.EvaluatedEffects{{Rule: "outside", Handling: mail.Handling{Vars: vars}}}}, nil
		})
		o.Policy.Rcpt = stage(func(_ context.Context, m *smtp.StageInput) (smtp.Decision, error) {
			if got := m.Input.Vars.Get("from"); got != "outside" {
				t.Errorf("vars.from = %q, want outside", got)
			}
			d := smtp.Decision{Rule: "all", Verdict: policy.Accept}
			switch local, _, _ := strings.Cut(m.Input.Rcpt.Local, "-"); local {
			case "marked":
				d.Effects = []rules.EvaluatedEffects{{Rule: "mark", Handling: mail.Handling{Add: []string{"X-Marked: yes"}}}}
			case "held":
				d.Decision = policy.Decision{Rule: "look", Verdict: policy.Hold}
			case "gone":
				d.Decision = policy.Decision{Rule: "forget", Verdict: policy.Discard}
			}
			return d, nil
		})
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
	for _, local := range []string{"plain", "marked-1", "gone", "held", "marked-2"} {
		c.command("RCPT TO:<"+local+"@example.org>", "250")
	}
	c.command("DATA", "354")
	a := h.accepted(idOf(t, c.command("x\r\n.", "250 2.0.0 Ok: queued as ")))
	if len(a.Envelope.Recipients) != 4 || !slices.Equal(a.Rules, []string{"all", "forget", "look"}) {
		t.Errorf("recipients = %+v by rules %v, want 4 by all, forget and look", a.Envelope.Recipients, a.Rules)
	}
	if len(a.PolicyActions) != 3 {
		t.Fatalf("Treatments = %+v, want 3", a.PolicyActions)
	}
	outside, mark, held := a.PolicyActions[0], a.PolicyActions[1], a.PolicyActions[2]
	if len(outside.Recipients) != 0 || outside.Handling.Vars.Get("from") != "outside" ||
		!slices.Equal(mark.Recipients, []uint32{1, 3}) || mark.Rule != "mark" || !slices.Equal(held.Recipients, []uint32{2}) || !held.Hold {
		t.Errorf("Treatments = %+v, want one for all, mark for recipients 1 and 3, and a hold for 2", a.PolicyActions)
	}

	// With no recipient left, nothing is stored and the reply has no ID.
	before := h.count()
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<gone@example.org>", "250")
	c.command("DATA", "354")
	if reply := c.command(strings.Repeat("x\r\n", 100_000)+".", "250 2.0.0 Ok"); reply != "250 2.0.0 Ok\r\n" || h.count() != before {
		t.Errorf("reply = %q with %d messages queued, want a plain 250 and %d", reply, h.count(), before)
	}
	if !strings.Contains(h.log.String(), "msg=discarded client=127.0.0.1 helo=x from=a@example.net to=gone@example.org rule=forget") {
		t.Errorf("the log does not say what was discarded:\n%s", h.log)
	}
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("QUIT", "221")
}

// The client gets the usual rejections, so it cannot tell that its mail is discarded.
func TestAllMailOfAClientIsDiscarded(t *testing.T) {
	h := openWithConnectRule(t, smtp.Decision{Rule: "trap", Verdict: policy.Discard}, nil)
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<b@elsewhere.example>", "550")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("DATA", "354")
	c.command("x\r\n.", "250 2.0.0 Ok")
	if h.count() != 0 || !strings.Contains(h.log.String(), "rule=trap") {
		t.Errorf("%d messages queued, want 0 and rule=trap in the log:\n%s", h.count(), h.log)
	}
}
