package smtp_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/queue/event"
	"quorumta/smtp"
)

func TestDiscardsAreReportedOnceAcknowledged(t *testing.T) {
	var mu sync.Mutex
	var got []string
	milter := &fakeFilter{find: func(_ *filter.Mail, content string) (f filter.Finding, _ error) {
		if strings.Contains(content, "virus") {
			f.Decision.Verdict = policy.Discard
		}
		f.RemoveRecipient(mail.Address{Local: "removed", Domain: "example.org"})
		return f, nil
	}}
	h := open(t, func(o *smtp.Options) {
		env := o.Policy.Env
		o.Policy.Rcpt = smtp.Rules{
			{Name: "staging", If: contentCondition(t, env, `rcpt.local == "early"`), Verdict: policy.Discard},
			{Name: "all", If: contentCondition(t, env, "true"), Verdict: policy.Accept},
		}
		o.Policy.Content = smtp.ContentRules{
			{Name: "strict", If: contentCondition(t, env, `rcpt.local == "strict"`), PerRecipient: true, Verdict: policy.Reject},
			{Name: "junk", If: contentCondition(t, env, `rcpt.local.startsWith("late")`), PerRecipient: true, Verdict: policy.Discard},
		}
		o.Policy.Inspection.Filters = filter.Chain{{Name: "milter", Modifies: true, Filter: milter}}
		o.OnDiscarded = func(d smtp.Discard) {
			mu.Lock()
			defer mu.Unlock()
			if d.From != "a@example.net" || d.HeaderID != "<1@a>" {
				t.Errorf("Discard = %+v, want the sender and the Message-ID", d)
			}
			for _, to := range d.To {
				got = append(got, fmt.Sprintf("%s %s %t", strings.TrimSuffix(to, "@example.org"), d.Rule, d.ID != ""))
			}
		}
	})
	var many, manyDiscards []string
	for n := range 45 {
		many = append(many, fmt.Sprint("late", n))
		manyDiscards = append(manyDiscards, fmt.Sprint("late", n, " junk false"))
	}
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	for _, x := range []struct {
		body, reply string
		to, want    []string
	}{
		{"hello", "250", []string{"ann"}, nil},
		{"hello", "550", []string{"early", "removed", "strict"}, nil},
		{"hello", "250", []string{"early"}, []string{"early staging false"}},
		{"hello", "250", []string{"removed"}, []string{"removed milter false"}},
		{"hello", "250", []string{"early", "ann", "removed", "late"}, []string{"early staging true", "removed milter true", "late junk true"}},
		{"hello", "250", []string{"removed", "late"}, []string{"removed milter false", "late junk false"}},
		{"virus", "250", []string{"early", "ann"}, []string{"early staging false", "ann milter false"}},
		{"hello", "250", many, manyDiscards},
	} {
		c.sendTo("Message-ID: <1@a>\r\n\r\n"+x.body+"\r\n", x.reply, x.to...)
		mu.Lock()
		if !slices.Equal(got, x.want) {
			t.Errorf("%s to %v: discards = %q, want %q", x.body, x.to, got, x.want)
		}
		got = nil
		mu.Unlock()
	}
}

func TestMessageRecordsItsRejectedAndDiscardedRecipients(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.Policy.Content = smtp.ContentRules{
			{Name: "junk", If: contentCondition(t, o.Policy.Env, `rcpt.local == "late"`), PerRecipient: true, Verdict: policy.Discard},
		}
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<anna@old.example>", "550")
	c.command("RCPT TO:<anna@old.example>", "550")
	c.command("RCPT TO:<bob@example.org>", "250")
	c.command("RCPT TO:<late@example.org>", "250")
	c.command("DATA", "354")
	m, _ := h.message(queueIDOf(c.command("x\r\n.", "250")))
	got := m.Accepted.Omitted
	if len(got) != 2 || got[0].Address != "anna@old.example" || !strings.HasPrefix(got[0].Reply, "550") ||
		got[1] != (event.OmittedRecipient{Address: "late@example.org", Rule: "junk"}) {
		t.Errorf("Omitted = %+v, want one rejection and one discard", got)
	}
	if m, _ := h.message(c.send("x\r\n")); m.Accepted.Omitted != nil {
		t.Errorf("the next message has Omitted = %+v", m.Accepted.Omitted)
	}
}
