package delivery

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/intake"
)

// openLMTP starts a test node that delivers to a.example over LMTP.
func openLMTP(t *testing.T) *testNode {
	h := open(t, func(o *Options) {
		o.Transports = map[string]site.Transport{"boxes": {SMTP: smtpclient.Options{Hostname: "us.example", LMTP: true}}}
	})
	h.rules(func(r *Rules) {
		r.Router = table(t, h.testNet,
			route.Router{Name: "reports", MX: true, If: condition(t, `rcpt.domain == "sender.example"`)},
			route.Router{Name: "boxes", Hosts: [][]string{{"a.example"}}, Transport: "boxes"})
	})
	return h
}

// With LMTP, each recipient has its own reply to the end of DATA.
func TestLMTPRecordsOutcomePerRecipient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openLMTP(t)
		a, sender := h.remote("a.example"), h.remote("sender.example")
		busy := once(". busy@a.example", "452 4.2.1 locked")
		a.reply = func(line string) string {
			switch line {
			case ". full@a.example":
				return "552 5.2.2 quota"
			case "RCPT TO:<none@a.example>":
				return "550 5.1.1 who?"
			}
			return busy(line)
		}
		id := h.submit(nil, "1@a.example", "none@a.example", "full@a.example", "busy@a.example", "2@a.example")
		h.waitEmpty()
		want := "accepted claimed[0 1 2 3 4] delivered[0 4] failed[1] 550 failed[2] 552 deferred[3] 452 claimed[3] delivered[3]"
		if story := h.history(id); story != want {
			t.Errorf("got  %s\nwant %s", story, want)
		}
		if reports := sender.got(); len(reports) != 1 || !strings.Contains(reports[0].content, "552 5.2.2 quota") {
			t.Errorf("the sender received %+v, want one DSN with the quota error", reports)
		}
	})
}

// If an LMTP connection is lost between replies, only the recipients without a reply are in doubt and get a
// duplicate.
func TestLMTPDoubtsOnlyUnansweredRecipients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openLMTP(t)
		a := h.remote("a.example")
		a.reply = once(". 2@a.example", "close")
		id := h.submit(nil, "1@a.example", "2@a.example", "3@a.example")
		h.waitEmpty()
		got := a.got()
		if len(got) != 2 || len(got[1].to) != 2 {
			t.Fatalf("received %+v, want a second message for 2 recipients", got)
		}
		want := "accepted claimed[0 1 2] delivered[0] indoubt[1 2] deferred[1 2] 0 claimed[1 2] delivered[1 2]"
		if story := h.history(id); story != want {
			t.Errorf("got  %s\nwant %s", story, want)
		}
	})
}

// LMTP is final delivery, so a success DSN says "delivered" (RFC 3464, section 2.3.3).
func TestLMTPReportsDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openLMTP(t)
		h.remote("a.example")
		sender := h.remote("sender.example")
		h.submit(func(s *intake.Submission) { s.Envelope.Recipients[0].Notify = mail.NotifySuccess }, "1@a.example")
		h.waitEmpty()
		if reports := sender.got(); len(reports) != 1 || !strings.Contains(reports[0].content, "\r\nAction: delivered\r\n") {
			t.Errorf("the sender received %+v, want one DSN with Action: delivered", reports)
		}
	})
}

// A local transport is routed to, claimed and recorded like any other.
func TestLocalTransportIsClaimedAndRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, route.Router{Name: "nowhere", Accept: "nowhere"})
			r.Transports = map[string]site.Transport{"nowhere": {Local: transport.Discard{}}}
		})
		id := h.submit(nil, "1@a.example", "2@b.example")
		h.waitEmpty()
		if story := h.history(id); story != "accepted claimed[0 1] delivered[0 1]" {
			t.Errorf("history = %q, want accepted claimed[0 1] delivered[0 1]", story)
		}
	})
}

// A transport limited to one recipient gets each in a separate delivery, without delay.
func TestOneRecipientAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, route.Router{Name: "nowhere", Accept: "nowhere"})
			r.Transports = map[string]site.Transport{"nowhere": {Local: transport.Discard{}, MaxRecipients: 1}}
		})
		h.submit(nil, "0@a.example")
		h.waitEmpty() // the first delivery waits for the suspensions to load
		started := time.Now()
		id := h.submit(nil, "1@a.example", "2@a.example", "3@b.example")
		h.waitEmpty()
		story := h.history(id)
		for _, word := range []string{"claimed[0]", "claimed[1]", "claimed[2]", "delivered[0]", "delivered[1]", "delivered[2]"} {
			if !strings.Contains(story, word) {
				t.Errorf("history %s lacks %s", story, word)
			}
		}
		if elapsed := time.Since(started); elapsed > 100*time.Millisecond {
			t.Errorf("delivery took %v, want at most 100ms", elapsed)
		}
	})
}

// Mail for a transport that a reload removed is deferred.
func TestRemovedTransportDefersMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, route.Router{Name: "nowhere", Accept: "nowhere"})
		})
		id := h.submit(nil, "1@a.example")
		h.waitFor("it is deferred", func() bool { return h.history(id) == "accepted deferred[0] 0" })
		h.rules(func(r *Rules) {
			r.Transports = map[string]site.Transport{"nowhere": {Local: transport.Discard{}}}
		})
		h.waitEmpty()
	})
}

func condition(t *testing.T, expr string) *policy.Condition {
	t.Helper()
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	c, err := env.Condition(expr)
	if err != nil {
		t.Fatal(err)
	}
	return c
}
