package httpapi

import (
	"errors"
	"fmt"
	"io"
	"net/smtp"
	"slices"
	"strings"
	"testing"
)

// TestFeedbackSuppressesRecipients checks that bounces and complaints for a completed message become events,
// and that unknown and complaining recipients are suppressed.
func TestFeedbackSuppressesRecipients(t *testing.T) {
	h := startAPICluster(t, 1, ", suppress: 90d")
	const msg = `{"from":"billing@shop.example","to":["gone@x.example","full@x.example","list@x.example","angry@x.example"],"text":"x"}`
	id := must[sent](h, "shop", "MessageSend", msg).ID
	type shown struct {
		Message struct {
			State      string
			Recipients []struct{ State string }
		}
	}
	show := func() shown { return must[shown](h, "shop", "MessageShow", `{"id":"`+id+`"}`) }
	waitFor(t, "it has ended", func() bool { return show().Message.State == "ended" })
	for _, r := range [][2]string{
		{"delivery-status", "Final-Recipient: rfc822; gone@x.example\nAction: failed\nStatus: 5.1.1\n\nFinal-Recipient: rfc822; full@x.example\nAction: failed\nStatus: 5.2.2\n\n" +
			"Original-Recipient: rfc822; list@x.example\nFinal-Recipient: rfc822; member@y.example\nAction: failed\nStatus: 5.1.1\n"},
		{"feedback-report", "Feedback-Type: abuse\nOriginal-Rcpt-To: angry@x.example\n"},
	} {
		text := fmt.Sprintf("Content-Type: multipart/report; boundary=b\n\n--b\nContent-Type: message/%s\n\n%s\n--b\nContent-Type: message/rfc822\n\n%s\n--b--\n", r[0], r[1], h.first())
		c, err := smtp.Dial(h.cluster.Nodes[0].SMTP)
		if err != nil {
			t.Fatal(err)
		}
		sendWithNullSender(t, c, text)
	}
	var seen []string
	for _, e := range must[struct{ Events []event }](h, "shop", "MessageEvents", `{}`).Events {
		if strings.HasSuffix(e.Event, "_received") && e.ID == id {
			seen = append(seen, e.Event+" "+e.Recipient)
		}
	}
	if want := []string{
		"bounce_received gone@x.example", "bounce_received full@x.example", "bounce_received list@x.example", "complaint_received angry@x.example",
	}; !slices.Equal(seen, want) {
		t.Errorf("events = %q, want %q", seen, want)
	}
	if got := fmt.Sprint(show().Message.Recipients); got != "[{bounced} {bounced} {bounced} {delivered}]" {
		t.Errorf("recipient states = %s, want three bounced and one delivered", got)
	}
	waitFor(t, "a search finds it", func() bool {
		return len(must[struct{ Messages []struct{ ID string } }](h, "shop", "MessageSearch", `{"query":"is:bounced"}`).Messages) == 1
	})
	var list struct{ Suppressions []struct{ Address string } }
	waitFor(t, "the complaint, which came last, is known", func() bool {
		list = must[struct{ Suppressions []struct{ Address string } }](h, "shop", "SuppressionList", `{}`)
		return len(list.Suppressions) > 0 && list.Suppressions[0].Address == "angry@x.example"
	})
	if got := fmt.Sprint(list.Suppressions); got != "[{angry@x.example} {gone@x.example}]" {
		t.Errorf("suppressions = %s, want angry@ and gone@x.example", got)
	}
}

// first returns the first message received.
func (m *mailbox) first() string {
	return m.server.Messages()[0].Content
}

// sendWithNullSender sends a message with the null sender and closes the session.
func sendWithNullSender(t *testing.T, c *smtp.Client, text string) {
	t.Helper()
	defer func() { _ = c.Close() }()
	if err := errors.Join(c.Mail(""), c.Rcpt("billing@shop.example")); err != nil {
		t.Fatal(err)
	}
	w, err := c.Data()
	if err != nil {
		t.Fatal(err)
	}
	_, err = io.WriteString(w, text)
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
}
