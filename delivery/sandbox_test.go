package delivery

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/outgoing"
	"quorumta/delivery/recipient"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// sandboxed gives a submission a sandbox that the node's configuration does not have, and a customer as its sender.
func sandboxed(s *intake.Submission) {
	s.Envelope.From = address("sender@customer.example")
	s.Sandbox = event.Sandbox{Application: "staging", To: address("qa@qa.example"), Except: []string{"corp.example"}}
}

// originalRecipients returns the addresses that the sandbox's header field lists.
func originalRecipients(m receivedMessage) string {
	return header.ValuesByName([]byte(m.content))[strings.ToLower(recipient.SandboxField)]
}

func TestSandboxMailboxGetsOneCopyThatListsAllRecipients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, alias(t, "team", `"ann@corp.example, more@corp.example"`), alias(t, "more", `"c@customer.example"`), internet())
		})
		qa, corp, customer := h.remote("qa.example"), h.remote("corp.example"), h.remote("customer.example")
		h.submitContent(recipient.SandboxField+": forged@x.example\r\n\r\ntext\r\n", sandboxed,
			"a@customer.example", "qa@qa.example", "team@corp.example", "b@missing.example")
		h.waitEmpty()
		if receivers(qa) != "qa@qa.example" || receivers(corp) != "ann@corp.example" || receivers(customer) != "" {
			t.Fatalf("qa got %q, corp %q and the customer %q", receivers(qa), receivers(corp), receivers(customer))
		}
		const want = "a@customer.example, b@missing.example, c@customer.example"
		if m := qa.got()[0]; originalRecipients(m) != want || strings.Contains(m.content, "forged") {
			t.Errorf("the header does not list exactly %s:\n%s", want, m.content)
		}
	})
}

func TestSandboxHoldsForBounces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		qa, corp, customer := h.remote("qa.example"), h.remote("corp.example"), h.remote("customer.example")
		var command string
		corp.ehlo = []string{"DSN"}
		corp.reply = func(line string) string {
			if !strings.HasPrefix(line, "RCPT") {
				return ""
			}
			command = line
			return "550 5.1.1 unknown user"
		}
		h.submit(sandboxed, "nobody@corp.example")
		h.waitEmpty()
		if got := qa.got(); len(got) != 1 || originalRecipients(got[0]) != "sender@customer.example" || receivers(customer) != "" {
			t.Errorf("qa got %+v and the customer %q, want the bounce only at qa", got, receivers(customer))
		}
		if !strings.Contains(command, "NOTIFY=NEVER") {
			t.Errorf("%q lets the next hop notify the customer", command)
		}
	})
}

func TestSandboxHoldsForAnEditAndAReroute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		qa, standby := h.remote("qa.example"), h.remote("standby.example")
		qa.reply = always("RCPT", "450 4.2.0 later")
		id := h.submit(sandboxed, "a@customer.example")
		time.Sleep(time.Second)
		for _, err := range []error{
			h.Reroute(t.Context(), id, []string{"standby.example"}, "op", ""),
			h.Edit(t.Context(), id, queue.RecipientEdit{
				Drop: []mail.Address{address("qa@qa.example")}, Add: []mail.Address{address("b@customer.example")},
			}, "op", ""),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
		h.waitEmpty()
		if got := receivers(standby); got != "qa@qa.example" {
			t.Errorf("the new host got mail for %q, want qa@qa.example; history: %s", got, h.history(id))
		}
	})
}

func TestSandboxUndoesATransportRewriteThatLeadsOutside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env, err := policy.NewEnv(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		always, err := env.AddressCondition("")
		if err != nil {
			t.Fatal(err)
		}
		to, err := env.AddressText(`address.local == "out" ? "bob@customer.example" : "ann@corp.example"`)
		if err != nil {
			t.Fatal(err)
		}
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Outgoing = &outgoing.Rules{Rewrites: rewrite.Rules{{Name: "moved", If: always, To: to, Places: rewrite.EnvelopeTo, Transports: []string{"smtp"}}}}
		})
		corp := h.remote("corp.example")
		h.submit(sandboxed, "out@corp.example", "in@corp.example")
		h.waitEmpty()
		if got := receivers(corp); got != "ann@corp.example out@corp.example" {
			t.Errorf("the next hop got mail for %q, want only the rewrite that stays inside", got)
		}
	})
}

func TestSandboxDisablesFieldsThatNameRecipients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		qa, corp, other := h.remote("qa.example"), h.remote("corp.example"), h.remote("other.example")
		var customers []string
		for i := range 1000 {
			customers = append(customers, fmt.Sprintf("customer-number-%d@customer.example", i))
		}
		content := "x-mc-bccaddress : a@customer.example\r\nX-SMTPAPI: " + strings.Join(customers, ",\r\n ") + "\r\n\r\ntext\r\n"
		h.submitContent(content, sandboxed, append(customers, "ann@corp.example")...)
		h.submitContent(content, func(*intake.Submission) {}, "bob@other.example")
		h.waitEmpty()
		for _, m := range []receivedMessage{qa.got()[0], corp.got()[0]} {
			fields := header.ValuesByName([]byte(m.content))
			isDisabled := fields["x-smtpapi"]+fields["x-mc-bccaddress"] == ""
			isVisible := fields["x-disabled-x-mc-bccaddress"] == "a@customer.example" && strings.HasPrefix(fields["x-disabled-x-smtpapi"], customers[0])
			if !isDisabled || !isVisible || len(m.content) > 16<<10 {
				t.Errorf("the message has %d bytes:\n%.500s", len(m.content), m.content)
			}
		}
		if !strings.HasSuffix(other.got()[0].content, content) {
			t.Error("mail without a sandbox was changed")
		}
	})
}
