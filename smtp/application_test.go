package smtp_test

import (
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/state"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// withNames returns options whose stages assign the applications that the templates yield. The application shop
// has suppressed the local part "gone".
func withNames(t *testing.T, connect, rcpt, content string, refused chan<- smtp.Rejection) func(*smtp.Options) {
	return func(o *smtp.Options) {
		naming := func(text string) []rules.Rule {
			name, err := o.Policy.Env.Template(text, "client", "sender", "rcpt", "header")
			if err != nil {
				t.Fatal(err)
			}
			return []rules.Rule{{Name: "naming", Effects: rules.Effects{Application: name}}}
		}
		o.Policy.Connect, o.Policy.Content = smtp.Rules(naming(connect)), smtp.ContentRules(naming(content))
		o.Policy.Rcpt = smtp.Rules(slices.Concat(naming(rcpt), o.Policy.Rcpt.(smtp.Rules)))
		o.IsSuppressed = func(application string, to mail.Address) bool { return application == "shop" && to.Local == "gone" }
		if refused != nil {
			o.OnRejected = func(r smtp.Rejection) { refused <- r }
		}
	}
}

// The first name that a rule assigns applies, and makes the events visible under it.
func TestRulesNameTheApplication(t *testing.T) {
	for _, c := range []struct {
		connect, rcpt, content, want string
	}{
		{"", "", "", "client:127.0.0.1"},
		{"first", "second", "third", "first"},
		{"", "To-${rcpt.local}", "third", "to-b"},
		{"", "", `${header["Subject"]}`, "viagra"},
	} {
		h := open(t, withNames(t, c.connect, c.rcpt, c.content, nil))
		id := idOf(t, h.dialAndGreet().sendTo(spam, "250", "b", "c"))
		if got := h.accepted(id).Owner().String(); got != c.want {
			t.Errorf("%+v: the message belongs to %s", c, got)
		}
		events, err := h.queue.ApplicationEvents(t.Context(), c.want, map[uint16]state.ApplicationCursor{}, time.Time{}, 10)
		if named := mail.ValidApplicationName(c.want); err != nil || (len(events) == 1) != named {
			t.Errorf("%+v: %d events, %v; want one exactly if the application has a name", c, len(events), err)
		}
	}
}

// A rejected recipient does not name the message, and an invalid name defers the recipient.
func TestOnlyAcceptedRecipientsNameTheApplication(t *testing.T) {
	refused := make(chan smtp.Rejection, 2)
	h := open(t, withNames(t, "", "${rcpt.local}", "", refused))
	c := h.dialAndGreet()
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<crm@elsewhere.example>", "550")
	c.command("RCPT TO:<a/b@example.org>", "451")
	c.command("RCPT TO:<shop@example.org>", "250")
	c.command("DATA", "354")
	if got := h.accepted(idOf(t, c.command(spam+".", "250"))).Owner().String(); got != "shop" {
		t.Errorf("the message belongs to %s, want shop", got)
	}
	if first, second := <-refused, <-refused; first.Assigned != "crm" || second.Assigned != "" {
		t.Errorf("the rejections belong to %q and %q, want crm and none", first.Assigned, second.Assigned)
	}
}

// Suppressed recipients get no mail from a named application, whenever the name is assigned.
func TestSuppressionAppliesToNamedMail(t *testing.T) {
	c := open(t, withNames(t, "", "${sender.local}", "", nil)).dialAndGreet()
	for sender, want := range map[string]string{"shop": "550 5.7.1 The recipient is on the suppression list of application shop", "crm": "250"} {
		c.command("MAIL FROM:<"+sender+"@example.net>", "250")
		c.command("RCPT TO:<gone@example.org>", want)
		c.command("RCPT TO:<b@example.org>", "250")
		c.command("RSET", "250")
	}
	h := open(t, withNames(t, "", "", "shop", nil))
	c = h.dialAndGreet()
	c.sendTo(spam, "550 5.7.1", "gone")
	left := h.accepted(idOf(t, c.sendTo(spam, "250", "gone", "b"))).Envelope.Recipients
	if len(left) != 1 || left[0].Address.Local != "b" {
		t.Errorf("recipients = %v, want only b@example.org", left)
	}
}

// Each stage sees the name that earlier rules have assigned, and otherwise the client.
func TestRulesSeeTheApplication(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		withNames(t, "", `${sender.local == "anon" ? "" : rcpt.local}`, "late", nil)(o)
		report, err := o.Policy.Env.Template("is ${message.application}", "message")
		if err != nil {
			t.Fatal(err)
		}
		probe, err := o.Policy.Env.Condition(`rcpt.local == "probe"`, "rcpt")
		if err != nil {
			t.Fatal(err)
		}
		reject := rules.Rule{Name: "report", Verdict: policy.Reject, Reply: mail.Reply{Code: 550, Enhanced: "5.7.1"}, ReplyText: report}
		o.Policy.Content = append(o.Policy.Content.(smtp.ContentRules), reject)
		reject.If = probe
		o.Policy.Rcpt = slices.Insert(o.Policy.Rcpt.(smtp.Rules), 1, reject)
	})
	c := h.dialAndGreet()
	for _, x := range []struct{ sender, first, second, content string }{
		{"anon", "client:127.0.0.1", "client:127.0.0.1", "late"},
		{"a", "probe", "crm", "crm"},
	} {
		c.command("MAIL FROM:<"+x.sender+"@example.net>", "250")
		c.command("RCPT TO:<probe@example.org>", "550 5.7.1 is "+x.first)
		c.command("RCPT TO:<crm@example.org>", "250")
		c.command("RCPT TO:<probe@example.org>", "550 5.7.1 is "+x.second)
		c.command("DATA", "354")
		c.command(spam+".", "550 5.7.1 is "+x.content)
	}
}
