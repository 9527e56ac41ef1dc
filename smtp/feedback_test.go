package smtp_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/security/returnpath"
	"quorumta/smtp"
)

// submitAndDeliver submits a message for recipients at example.org and marks it delivered to the first.
func (h *testServer) submitAndDeliver(c *client, first int, to ...string) mail.MessageID {
	h.t.Helper()
	id := idOf(h.t, c.sendTo("Subject: x\r\n\r\nx\r\n", "250", to...))
	o := <-h.leaders
	h.leaders <- o
	claim, err := o.Claim(h.t.Context(), id, []uint32{0, 1, 2}[:first])
	if err == nil {
		e := &event.Delivered{Recipients: claim.Recipients, Attempt: event.Attempt{Number: claim.Number}}
		err = h.queue.CommitOutcome(h.t.Context(), queue.Outcome{ID: id, Events: []event.Event{e}})
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return id
}

// feedbackOf formats the bounces and complaints recorded for a message.
func (h *testServer) feedbackOf(id mail.MessageID) string {
	h.t.Helper()
	_, history, err := h.queue.Show(h.t.Context(), id)
	if err != nil {
		h.t.Fatal(err)
	}
	var all []string
	for _, r := range history {
		switch e := r.Event.(type) {
		case *event.BounceReceived:
			all = append(all, strings.TrimSpace(fmt.Sprintf("bounce %d %s %s", e.Recipient, e.Reply.Enhanced, e.FinalAddress)))
		case *event.ComplaintReceived:
			all = append(all, fmt.Sprintf("%s %v", e.Type, e.Recipients))
		}
	}
	return strings.Join(all, ", ")
}

// report returns a bounce or a complaint that quotes an ID.
func report(id mail.MessageID, kind, fields string) string {
	return "Content-Type: multipart/report; boundary=b\r\n\r\n--b\r\nContent-Type: message/" + kind + "\r\n\r\n" + fields +
		"\r\n--b\r\nContent-Type: text/rfc822-headers\r\n\r\nReceived: by relay1.example.com with ESMTP id " + string(id) + "; now\r\n\r\n--b--\r\n"
}

func bounce(id mail.MessageID, local string) string {
	return report(id, "delivery-status", "Final-Recipient: rfc822; "+local+"@example.org\r\nAction: failed\r\nStatus: 5.1.1\r\n")
}

// sendAccepted sends a message that must be accepted.
func (c *client) sendAccepted(from, to, content string) {
	c.t.Helper()
	c.command("MAIL FROM:<"+from+">", "250")
	c.command("RCPT TO:<"+to+">", "250")
	c.command("DATA", "354")
	c.command(content+".", "250")
}

func TestForgedFeedbackIsIgnored(t *testing.T) {
	h := open(t, nil)
	c := h.dialAndGreet()
	open, ended := h.submitAndDeliver(c, 2, "ann", "bob", "waits"), h.submitAndDeliver(c, 1, "carl")
	guessed := ended[:19] + "0"
	if guessed == ended {
		guessed = ended[:19] + "1"
	}
	before := h.count()
	forged := []string{
		bounce(guessed, "carl"), bounce("zzzzzzzzzzzzzzzzzzzz", "carl"), bounce("", "carl"), // no message
		bounce(ended, "ann"), bounce(open, "waits"), // not a recipient, and one that has not been delivered to
		report(ended, "feedback-report", "Feedback-Type: abuse\r\nOriginal-Rcpt-To: ann@example.org\r\n"),
	}
	for _, text := range forged {
		c.sendAccepted("", "a@example.org", text)
	}
	if got := h.feedbackOf(open) + h.feedbackOf(ended); got != "" || h.count() != before+uint64(len(forged)) {
		t.Errorf("forged reports have recorded %q, or are not in the queue", got)
	}
	for range 2 {
		c.sendAccepted("", "a@example.org", bounce(open, "BOB"))
		c.sendAccepted("", "a@example.org", bounce(ended, "carl"))
		c.sendAccepted("", "a@example.org", report(open, "delivery-status",
			"Original-Recipient: rfc822; ann@example.org\r\nFinal-Recipient: rfc822; ann@home.example\r\nAction: failed\r\nStatus: 5.2.2\r\n"))
		for _, id := range []mail.MessageID{open, ended} {
			c.sendAccepted("desk@provider.example", "abuse@example.org", report(id, "feedback-report", "Feedback-Type: abuse\r\n"))
		}
	}
	if got := h.feedbackOf(open); got != "bounce 1 5.1.1, bounce 0 5.2.2 ann@home.example, abuse []" {
		t.Errorf("feedback for the queued message = %s, want two bounces and a complaint", got)
	}
	if got := h.feedbackOf(ended); got != "bounce 0 5.1.1, abuse [0]" {
		t.Errorf("feedback for the completed message = %s, want a bounce and a complaint", got)
	}
	if n := h.count(); n != before+uint64(len(forged))+10 {
		t.Errorf("%d messages queued, want %d, since reports are queued too", n, before+uint64(len(forged))+10)
	}
}

// A bounce that quotes nothing is matched by its return path, even if a rule discards it.
func TestSignedReturnPathIdentifiesMessage(t *testing.T) {
	tagger := &returnpath.BATVTagger{Keys: map[int][]byte{1: []byte("secret")}, Key: 1, Days: 7, WithID: true}
	h := open(t, func(o *smtp.Options) {
		o.Policy.ReturnPaths = &returnpath.Rules{BATV: tagger}
		o.Policy.Rcpt = smtp.Rules{
			{Name: "early", If: contentCondition(t, o.Policy.Env, `rcpt.local == "early"`), Verdict: policy.Discard}, {Name: "all", Verdict: policy.Accept},
		}
		o.Policy.Content = smtp.ContentRules{
			{Name: "late", If: contentCondition(t, o.Policy.Env, `rcpt.local == "late"`), PerRecipient: true, Verdict: policy.Discard},
		}
	})
	c := h.dialAndGreet()
	const text = "From: MAILER-DAEMON@example.org\r\nSubject: failure notice\r\n\r\n<ann@example.org>: 550 5.1.1 no\r\n"
	for _, sender := range []string{"kept", "early", "late"} {
		id := h.submitAndDeliver(c, 1, "ann")
		path, _ := tagger.TagMessage(mail.Address{Local: sender, Domain: "example.org"}, id, time.Now())
		c.sendAccepted("", strings.Replace(path.String(), "="+sender, "=other", 1), text)
		c.sendAccepted("", path.String(), "From: ann@example.org\r\nSubject: Auto: away\r\n\r\nann@example.org is away.\r\n")
		if got := h.feedbackOf(id); got != "" {
			t.Errorf("a forged path or an automatic reply recorded %s, want nothing", got)
		}
		if c.sendAccepted("", path.String(), text); h.feedbackOf(id) != "bounce 0 5.1.1" {
			t.Errorf("%s: feedback = %q, want bounce 0 5.1.1", sender, h.feedbackOf(id))
		}
	}
}

// A complaint reaches its recipient if the provider redacts the address or attaches only the message.
func TestComplaintWithHiddenRecipient(t *testing.T) {
	h := open(t, nil)
	c := h.dialAndGreet()
	arf := func(to string) func(mail.MessageID) string {
		return func(id mail.MessageID) string {
			return report(id, "feedback-report", "Feedback-Type: abuse\r\nOriginal-Rcpt-To: "+to+"\r\n")
		}
	}
	attached := func(subject string) func(mail.MessageID) string {
		return func(id mail.MessageID) string {
			return "Subject: " + subject + "\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\nContent-Type: message/rfc822\r\n\r\n" +
				"X-HmXmrOriginalRecipient: bob@example.org\r\nReceived: by relay1.example.com id " + string(id) + "; now\r\n\r\n--b--\r\n"
		}
	}
	const hash = "5f0c1be2a4d39c7781e6b0aa94d2c3f1"
	for i, x := range []struct {
		to   []string
		text func(mail.MessageID) string
		want string
	}{
		{[]string{"ann"}, arf(hash + "@example.org"), "abuse [0]"},
		{[]string{"ann"}, arf("rZ8cqXWGiKHzhz1MsFRGTysHia4=@example.org"), "abuse [0]"},
		{[]string{"ann"}, arf("a***@example.org"), "abuse [0]"},
		{[]string{"ann", "bob"}, arf(hash + "@example.org"), "abuse []"},
		{[]string{"ann", hash}, arf(hash + "@example.org"), "abuse [1]"},
		{[]string{"ann", "bob"}, attached("complaint about message from 192.0.2.1"), "abuse [1]"},
		{[]string{"ann", "bob"}, attached("Fwd: complaint about message from 192.0.2.1"), ""},
	} {
		id := h.submitAndDeliver(c, len(x.to), x.to...)
		if c.sendAccepted("desk@provider.example", "abuse@example.org", x.text(id)); h.feedbackOf(id) != x.want {
			t.Errorf("case %d: feedback = %q, want %q", i, h.feedbackOf(id), x.want)
		}
	}
}
