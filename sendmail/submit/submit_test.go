package submit_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumta/sendmail/submit"
	"quorumta/smtp/smtptest"
)

// startNode starts n and returns a submit.Node that connects to it.
func startNode(t *testing.T, n *smtptest.FakeNode) submit.Node {
	t.Helper()
	address, _ := n.Start(t, "tcp", "127.0.0.1:0")
	return submit.Node{Name: address, Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}}
}

func newMessage(text string, to ...string) *submit.Message {
	r := strings.NewReader(text)
	return &submit.Message{
		ID: "x1", At: time.Date(2026, 12, 21, 4, 0, 0, 0, time.UTC), From: "ann", Name: "Ann Example", To: to,
		Content: io.NewSectionReader(r, 0, r.Size()),
	}
}

const short = "To: bob\r\nBcc: eve\r\n\r\n.x\r\n"

func TestSendSortsRecipientsByOutcome(t *testing.T) {
	r := &smtptest.FakeNode{MaxRecipients: 2}
	dead := submit.Node{Name: "dead", Dial: func(context.Context) (net.Conn, error) { return nil, errors.New("no route") }}
	s := submit.Sender{Host: "web1.corp.example", Nodes: []submit.Node{dead, startNode(t, r)}}
	m := newMessage(short, "bob", "no@x.example", "carol@x.example", "later@x.example", "dora@x.example", "a b", "x@y> NOTIFY=NEVER")
	m.Notify, m.Return, m.EnvelopeID, m.QueueOnly = "FAILURE,DELAY", "HDRS", "1 2", true
	got, err := s.Send(t.Context(), m)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(got.Accepted, []string{"bob", "carol@x.example", "dora@x.example"}) || !slices.Equal(got.Remaining, []string{"later@x.example"}) ||
		got.Unreachable || !strings.Contains(got.Err.Error(), "451 4.7.1 later") {
		t.Errorf("Send() = %+v, want 3 recipients accepted and 1 deferred", got)
	}
	if len(got.Rejected) != 3 || got.Rejected[0].To != "a b" || got.Rejected[2].Reply.String() != "550 5.1.1 nobody has\nthat name" {
		t.Errorf("Refused = %+v, want 3 rejections with their replies", got.Rejected)
	}
	// Bare addresses are left for the node to qualify.
	const want = "To: bob\nFrom: Ann Example <ann>\nDate: Mon, 21 Dec 2026 04:00:00 +0000\nMessage-ID: <x1@web1.corp.example>\n\n.x\n"
	mails := r.Messages()
	if len(mails) != 2 || !slices.Equal(mails[0].To, []string{"<bob> NOTIFY=FAILURE,DELAY", "<carol@x.example> NOTIFY=FAILURE,DELAY"}) ||
		!slices.Equal(mails[1].To, []string{"<dora@x.example> NOTIFY=FAILURE,DELAY"}) {
		t.Fatalf("the node received %+v, want 2 transactions with NOTIFY parameters", mails)
	}
	if first := mails[0]; first.Text != want ||
		first.From != fmt.Sprintf("<ann> SIZE=%d HOLDFOR=600 XQUEUEONLY RET=HDRS ENVID=1+202", len(want)+strings.Count(want, "\n")) {
		t.Errorf("first message = %+v, want all MAIL parameters and text %q", first, want)
	}
}

// TestBareAddressesAreQualifiedForRemoteNodes exists because a remote node does not know this host's domain.
func TestBareAddressesAreQualifiedForRemoteNodes(t *testing.T) {
	r := &smtptest.FakeNode{MaxRecipients: 9}
	n := startNode(t, r)
	n.Domain = "web1.corp.example"
	s := submit.Sender{Host: "web1.corp.example", Nodes: []submit.Node{n}}
	if got, err := s.Send(t.Context(), newMessage(short, "bob")); err != nil || len(got.Remaining) > 0 {
		t.Fatalf("Send() = %+v, %v; want no recipients left", got, err)
	}
	if text := r.Messages()[0].Text; !strings.HasPrefix(text, "To: bob@web1.corp.example\nFrom: Ann Example <ann@web1.corp.example>\n") {
		t.Errorf("message = %q, want qualified To and From headers", text)
	}
	if m := r.Messages()[0]; !strings.HasPrefix(m.From, "<ann@web1.corp.example>") || !strings.HasPrefix(m.To[0], "<bob@web1.corp.example>") {
		t.Errorf("envelope = %s %s, want qualified addresses", m.From, m.To)
	}
}

func TestFinalReplyAppliesToAllRecipients(t *testing.T) {
	for reply, refused := range map[string]bool{"554 5.3.0 no": true, "451 4.3.0 no": false} {
		r := &smtptest.FakeNode{MaxRecipients: 9, Reply: reply}
		s := submit.Sender{Host: "h.example", Nodes: []submit.Node{startNode(t, r)}}
		got, err := s.Send(t.Context(), newMessage(short, "bob", "carol"))
		if err != nil || (len(got.Rejected) == 2) != refused || (len(got.Remaining) == 2) == refused || len(got.Accepted) > 0 {
			t.Errorf("Send() with reply %s = %+v, %v; want both recipients rejected (%t) or else deferred", reply, got, err, refused)
		}
	}
}

func TestSendWithoutNodesLeavesRecipients(t *testing.T) {
	s := submit.Sender{Host: "h.example"}
	if got, err := s.Send(t.Context(), newMessage(short, "bob")); err != nil || !got.Unreachable || len(got.Remaining) != 1 || got.Err == nil {
		t.Errorf("Send() without nodes = %+v, %v; want Silent and one recipient left", got, err)
	}
	m := newMessage(short, "bob")
	m.From = "a b"
	if _, err := s.Send(t.Context(), m); err == nil {
		t.Error("Send() with an invalid sender succeeded, want an error")
	}
}

func TestVerifyReturnsReplyPerRecipient(t *testing.T) {
	s := submit.Sender{Host: "h.example", Nodes: []submit.Node{startNode(t, &smtptest.FakeNode{MaxRecipients: 9})}}
	got, err := s.Verify(t.Context(), "ann", []string{"bob", "no@x", "a b", "later"})
	if err != nil || len(got) != 4 || !got[0].Positive() || got[1].Code != 550 || got[2].Code != 501 || !got[3].Transient() {
		t.Errorf("Verify() = %+v, %v; want 2xx, 550, 501 and 4xx", got, err)
	}
}

func TestBounceListsRejectedRecipients(t *testing.T) {
	r := &smtptest.FakeNode{MaxRecipients: 9}
	s := submit.Sender{Host: "h.example", Nodes: []submit.Node{startNode(t, r)}}
	m := newMessage("Subject: Öl\r\nBcc: eve\r\n\r\nsecret\r\n", "no@x.example", "bob")
	got, err := s.Send(t.Context(), m)
	if err != nil {
		t.Fatal(err)
	}
	report := m.NewBounce(got.Rejected, "r1", s.Host, time.Unix(0, 0))
	if got, err := s.Send(t.Context(), report); err != nil || len(got.Accepted) != 1 {
		t.Fatalf("Send(bounce) = %+v, %v; want one accepted recipient", got, err)
	}
	if mail := r.Messages()[1]; mail.From[:2] != "<>" || !strings.Contains(mail.From, "BODY=8BITMIME") ||
		mail.To[0] != "<ann>" || !strings.Contains(mail.Text, "\nFrom: MAILER-DAEMON\n") ||
		!strings.Contains(mail.Text, "Final-Recipient: rfc822; no@x.example\nAction: failed\nStatus: 5.1.1\nDiagnostic-Code: smtp; 550 5.1.1 nobody has that name\n") ||
		!strings.Contains(mail.Text, "Subject: Öl\n") || strings.Contains(mail.Text, "secret") || strings.Contains(mail.Text, "eve") {
		t.Errorf("bounce = %+v, want a DSN with the original header, without Bcc or body", mail)
	}
	if report.NewBounce(got.Rejected, "r2", s.Host, time.Unix(0, 0)) != nil {
		t.Error("a bounce was generated for a bounce, want nil")
	}
}

// A listener can make the command remove its arguments and name the account in a generated From.
func TestListenerSettingsApply(t *testing.T) {
	for extension, want := range map[string]string{
		"":                             "2 From: shop@x.example",
		"XSENDMAIL REMOVEARGS":         "1 From: shop@x.example",
		"XSENDMAIL FULLNAME":           "2 From: Ann Example <shop@x.example>",
		"XSENDMAIL FULLNAME OWNSENDER": "2 From: Ann Example <ann>",
	} {
		n := &smtptest.FakeNode{MaxRecipients: 9, Extension: extension}
		s := submit.Sender{Host: "web1.corp.example", Nodes: []submit.Node{startNode(t, n)}}
		m := newMessage("To: bob\r\n\r\nx\r\n", "bob", "carol")
		m.From, m.Name, m.Invocation = "shop@x.example", "", &submit.Invocation{Login: "ann", FullName: "Ann Example", Arguments: []string{"Carol"}}
		r, err := s.Send(t.Context(), m)
		if err != nil || len(r.Accepted)+len(r.Removed) != 2 {
			t.Fatalf("%q: Send() = %+v, %v", extension, r, err)
		}
		if got := fmt.Sprint(len(n.Messages()[0].To), " ", strings.Split(n.Messages()[0].Text, "\n")[1]); got != want {
			t.Errorf("%q: the node received %q, want %q", extension, got, want)
		}
	}
}

// A node recognizes a retry by its token and recipients, so both survive a lost reply and the drop directory.
func TestRetryRepeatsTheTokenAndTheRecipients(t *testing.T) {
	first := &smtptest.FakeNode{MaxRecipients: 1, Extension: "XRETRYTOKEN", LostReplies: 1}
	second := &smtptest.FakeNode{MaxRecipients: 9, Extension: "XRETRYTOKEN"}
	send := func(n *smtptest.FakeNode, m *submit.Message) submit.Result {
		t.Helper()
		s := submit.Sender{Host: "web1.corp.example", Nodes: []submit.Node{startNode(t, n)}}
		r, err := s.Send(t.Context(), m)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	m := newMessage(short, "bob", "carol")
	m.At = time.Now()
	saved, err := json.Marshal(m.Remainder(send(first, m)))
	retry := &submit.Message{Content: m.Content}
	if err := errors.Join(err, json.Unmarshal(saved, retry)); err != nil {
		t.Fatal(err)
	}
	send(second, retry)
	m.ID = "x2"
	send(second, m)
	token := func(m smtptest.NodeMessage) string {
		_, value, _ := strings.Cut(m.From, "XRETRYTOKEN=")
		return value
	}
	lost, mails := first.Messages()[0], second.Messages()
	if len(mails) != 3 || token(lost) == "" || token(mails[1]) != token(lost) || !slices.Equal(mails[1].To, lost.To) || token(mails[2]) == token(lost) {
		t.Errorf("after %+v, the second node received %+v; want the same token and recipients again, and a new token for another message", lost, mails)
	}
}

// After a reply that cannot be read, later ones may belong to other commands.
func TestSessionEndsAfterAnUnreadableReply(t *testing.T) {
	n := &smtptest.FakeNode{MaxRecipients: 9, Reply: "garbled\r\n250 2.0.0 late"}
	s := submit.Sender{Host: "web1.corp.example", Nodes: []submit.Node{startNode(t, n)}}
	m := newMessage(short, "bob", "carol")
	m.Unconfirmed = [][]string{{"carol"}}
	r, err := s.Send(t.Context(), m)
	if err != nil || !slices.Equal(r.Remaining, m.To) {
		t.Errorf("Send() = %+v, %v; want both recipients to remain", r, err)
	}
}

// Recipients beyond the node's limit are not offered again in every transaction.
func TestManyRecipientsAreOfferedAboutOnce(t *testing.T) {
	n := &smtptest.FakeNode{MaxRecipients: 500}
	var to []string
	for i := range 5000 {
		to = append(to, "r"+strconv.Itoa(i)+"@x.example")
	}
	s := submit.Sender{Host: "h.example", Nodes: []submit.Node{startNode(t, n)}}
	got, err := s.Send(t.Context(), newMessage(short, slices.Concat(to, []string{"no@x.example", "later@x.example"})...))
	if err != nil || !slices.Equal(got.Accepted, to) || len(got.Rejected) != 1 || !slices.Equal(got.Remaining, []string{"later@x.example"}) {
		t.Fatalf("Send() accepted %d, rejected %v and left %d, %v; want 5000, 1 and 1", len(got.Accepted), got.Rejected, len(got.Remaining), err)
	}
	if len(n.Messages()) != 10 || n.RcptCommands() > 7000 {
		t.Errorf("%d transactions took %d RCPT commands, want 10 and at most 7000", len(n.Messages()), n.RcptCommands())
	}
}
