package smtp_test

import (
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/security/authresults"
	"quorumta/security/dkim/dkimtest"
	"quorumta/smtp"
)

// domains holds the sender domains: the client is authorized for one, and not for the other.
const domains = `
good.example. TXT "v=spf1 ip4:127.0.0.1 -all"
_dmarc.good.example. TXT "v=DMARC1; p=reject"
bad.example. TXT "v=spf1 -all"
_dmarc.bad.example. TXT "v=DMARC1; p=quarantine"
`

// enableSenderAuth enables sender authentication, and adds the results to mail that matches a condition.
func enableSenderAuth(t testing.TB, o *smtp.Options, field string) {
	t.Helper()
	o.Hostname = "mx.example.org"
	o.Policy.Inspection = smtp.Inspection{
		SenderAuth:       authresults.New(authresults.Options{Resolver: dkimtest.Resolver(t, domains), Hostname: o.Hostname}),
		AddAuthResultsIf: condition(t, o.Policy.Env, field, "sender"),
	}
}

func condition(t testing.TB, env *policy.Env, expr string, groups ...string) *policy.Condition {
	t.Helper()
	c, err := env.Condition(expr, groups...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// sendFrom sends a message whose From is the sender, with a forged Authentication-Results field in our name.
func (c *client) sendFrom(sender, want string) string {
	c.t.Helper()
	c.command("MAIL FROM:<"+sender+">", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("DATA", "354")
	return c.command("Subject: x\r\nAuthentication-Results: mx.example.org; dmarc=pass\r\nFrom: "+sender+"\r\n\r\nHello.\r\n.", want)
}

// The message gets one Authentication-Results field, and forged ones in our name are removed.
func TestRulesReadSenderAuthentication(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		enableSenderAuth(t, o, "false")
		o.Policy.Content = smtp.ContentRules{
			{Name: "forged", If: condition(t, o.Policy.Env,
				`dmarc.result == "fail" && dmarc.policy != "none" && spf.result == "fail" && size(dkim.domains) == 0`, policy.ContentStageGroups()...),
				Verdict: policy.Reject, Reply: mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Forged"}},
		}
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.sendFrom("a@bad.example", "550 5.7.1 Forged")
	a := h.accepted(idOf(t, c.sendFrom("a@good.example", "250")))
	put, cut := "", 0
	for _, e := range a.Header {
		put += e.Insert
		if e.RemoveLength > 0 && e.RemovePrefix == "Authentication-Results" {
			cut++
		}
	}
	if cut != 1 || strings.Count(put, "Authentication-Results: mx.example.org;") != 1 ||
		!strings.Contains(put, "spf=pass smtp.mailfrom=a@good.example") || !strings.Contains(put, "dmarc=pass") {
		t.Errorf("header edits = %+v, want the forged field removed and one with SPF and DMARC passing", a.Header)
	}
}

// Even if no rule uses the results, the field is added to the mail that the configuration selects.
func TestAuthenticationResultsAreAdded(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		enableSenderAuth(t, o, `sender.local == "a"`)
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	if a := h.accepted(idOf(t, c.sendFrom("a@bad.example", "250"))); len(a.Header) == 0 ||
		!strings.Contains(a.Header[0].Insert, "dmarc=fail policy.dmarc=quarantine") {
		t.Errorf("header edits = %+v, want a field with the DMARC failure", a.Header)
	}
	if a := h.accepted(idOf(t, c.sendFrom("b@bad.example", "250"))); len(a.Header) != 1 ||
		a.Header[0].Insert != "" || a.Header[0].RemovePrefix != "Authentication-Results" {
		t.Errorf("header edits = %+v, want only the forged field removed", a.Header)
	}
}
