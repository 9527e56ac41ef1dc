package smtp_test

import (
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// contentCondition compiles a condition for content rules.
func contentCondition(t testing.TB, env *policy.Env, expr string) *policy.Condition {
	t.Helper()
	c, err := env.Condition(expr, "client", "sender", "rcpt", "message", "from", "header")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// sendTo sends a message to recipients at example.org, and returns the reply to it.
func (c *client) sendTo(content, want string, recipients ...string) string {
	c.t.Helper()
	c.command("MAIL FROM:<a@example.net>", "250")
	for _, r := range recipients {
		c.command("RCPT TO:<"+r+"@example.org>", "250")
	}
	c.command("DATA", "354")
	return c.command(content+".", want)
}

const spam = "From: Eve <eve@example.net>\r\nSubject: viagra\r\n\r\nx\r\n"

// The content has one reply, so a rejection for one recipient applies to all. A discard applies only to its
// recipient.
func TestContentRulesRunPerRecipient(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		env := o.Policy.Env
		isSpam := `header["Subject"].contains("viagra") && from.domain == "example.net"`
		folder, err := env.Template("junk of ${rcpt.local}")
		if err != nil {
			t.Fatal(err)
		}
		o.Policy.Content = smtp.ContentRules{
			{
				Name: "strict", If: contentCondition(t, env, `rcpt.local == "strict" && `+isSpam), PerRecipient: true,
				Verdict: policy.Reject, Reply: mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "No spam"},
			},
			{Name: "drop", If: contentCondition(t, env, `rcpt.local == "drop" && `+isSpam), PerRecipient: true, Verdict: policy.Discard},
			{
				Name: "junk", If: contentCondition(t, env, isSpam), PerRecipient: true,
				Effects: rules.Effects{Set: []rules.Assignment{{Name: "folder", Value: folder}}},
			},
			{Name: "look", If: contentCondition(t, env, `rcpt.local == "hold" && `+isSpam), PerRecipient: true, Verdict: policy.Hold},
		}
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.sendTo(spam, "550 5.7.1 No spam", "free", "strict", "hold")
	c.sendTo(spam, "250 2.0.0 Ok", "drop", "drop")
	if h.count() != 0 {
		t.Errorf("%d messages queued, want 0", h.count())
	}
	a := h.accepted(idOf(t, c.sendTo(spam, "250", "drop", "hold", "free")))
	if len(a.Envelope.Recipients) != 2 || a.Envelope.Recipients[0].Address.Local != "hold" || strings.Join(a.Rules, " ") != "inbound drop look" {
		t.Errorf("accepted for %v by %q, want 2 recipients by inbound, drop and look", a.Envelope.Recipients, a.Rules)
	}
	byRule := map[string]event.PolicyAction{}
	for _, x := range a.PolicyActions {
		byRule[x.Rule+x.Handling.Vars.Get("folder")] = x
	}
	if x, ok := byRule["junkjunk of free"]; !ok || !x.AppliesTo(1) || x.AppliesTo(0) {
		t.Errorf("treatments = %+v, want the junk marking for recipient 1 only", a.PolicyActions)
	}
	if x := byRule["look"]; !x.Hold || !x.AppliesTo(0) || x.AppliesTo(1) {
		t.Errorf("treatments = %+v, want a hold for recipient 0 only", a.PolicyActions)
	}
	if !strings.Contains(h.log.String(), "msg=discarded client=127.0.0.1 helo=x from=a@example.net to=drop@example.org rule=drop") {
		t.Error("the log does not name the discarded recipient")
	}
	for _, content := range []string{"Subject: x\r\n\r\nham\r\n", "no header at all\r\n"} {
		if a := h.accepted(idOf(t, c.sendTo(content, "250", "strict", "drop"))); len(a.PolicyActions) != 0 || len(a.Envelope.Recipients) != 2 {
			t.Errorf("treatments of a clean message = %+v, want none and 2 recipients", a.PolicyActions)
		}
	}
}

// Variables set for a recipient are visible to content rules, which can redirect the message.
func TestContentRulesSeeEarlierVariables(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		env := o.Policy.Env
		text := func(s string) *policy.Template {
			created, err := env.Template(s)
			if err != nil {
				t.Fatal(err)
			}
			return created
		}
		o.Policy.Rcpt = smtp.Rules{
			{Name: "team", Effects: rules.Effects{Set: []rules.Assignment{{Name: "team", Value: text("${rcpt.local}s")}}}, Verdict: policy.Accept},
		}
		o.Policy.Content = smtp.ContentRules{
			{
				Name: "sales", If: contentCondition(t, env, `vars.team == "sales"`),
				Effects: rules.Effects{To: text("till@example.org"), Copy: text("archive@example.org")},
			},
		}
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	a := h.accepted(idOf(t, c.sendTo("x\r\n", "250", "sale", "other")))
	var got []string
	for i, r := range a.Envelope.Recipients {
		text := r.Address.Local + " " + r.Original
		for _, x := range a.PolicyActions {
			if x.AppliesTo(uint32(i)) {
				text += " " + x.Handling.Vars.Get("team")
			}
		}
		got = append(got, text)
	}
	if want := "till rfc822;sale@example.org sales, other  others, archive "; strings.Join(got, ", ") != want {
		t.Errorf("it goes to %q, want %q", strings.Join(got, ", "), want)
	}
	if to := a.Envelope.Recipients; to[0].Copy || !to[2].Copy || strings.Join(a.CopyRules(), " ") != "sales" {
		t.Errorf("recipients = %+v with the rules %q, want the copy and its rule marked", to, a.Rules)
	}
}

// An unparsable header is rejected permanently, even if a rule needs only From.
func TestLongHeaderIsRefused(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.Policy.Content = smtp.ContentRules{{Name: "author", If: contentCondition(t, o.Policy.Env, `from.domain == "example.com"`), Verdict: policy.Reject}}
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.sendTo(strings.Repeat("X: "+strings.Repeat("x", 900)+"\r\n", 1200)+"\r\nx\r\n", "554 5.6.0", "b")
}

// Unparsable content does not bypass a blocking rule, even one that is skipped on errors. A rule that only
// marks mail is skipped.
func TestUnreadableContentPassesNoRule(t *testing.T) {
	for do, want := range map[policy.Verdict]string{
		policy.Reject: "554 5.6.0", policy.Discard: "554 5.6.0", policy.Hold: "554 5.6.0", policy.Accept: "250", "": "250",
	} {
		h := open(t, func(o *smtp.Options) {
			programs, err := o.Policy.Env.Condition(`parts.exists(p, p.extension == "exe")`, policy.ContentStageGroups()...)
			if err != nil {
				t.Fatal(err)
			}
			o.Policy.Content = smtp.ContentRules{{Name: "programs", If: programs, Verdict: do, SkipOnError: true}}
		})
		c := h.dial()
		c.expectReply("220")
		c.command("EHLO x", "250")
		c.sendTo("Subject: x\r\nno field\r\n\r\nx\r\n", want, "b")
		nested := strings.Repeat("Content-Type: message/rfc822\r\n\r\n", 101) + "x\r\n"
		if reply := c.sendTo(nested, want, "b"); want != "250" && !strings.Contains(reply, "cannot be parsed: MIME parts are nested more than 100 levels") {
			t.Errorf("the reply %q does not name the limit", reply)
		}
		c.sendTo("Subject: x\r\n\r\nx\r\n", "250", "b")
	}
}
