package submit_test

import (
	"fmt"
	"slices"
	"testing"

	"quorumta/sendmail/submit"
	"quorumta/smtp/smtptest"
)

// unknownRecipients returns n addresses that smtptest.FakeNode rejects.
func unknownRecipients(n int) (to []string) {
	for i := range n {
		to = append(to, fmt.Sprintf("no@d%d.example", i))
	}
	return to
}

func TestSendReportsRejectionsBeyondTheErrorLimit(t *testing.T) {
	valid := []string{"bob", "carol"}
	for _, n := range []int{18, 19, 20, 21, 40, 50, 250} {
		unknown := unknownRecipients(n)
		for name, to := range map[string][]string{
			"alone":  unknown,
			"first":  slices.Concat(unknown, valid),
			"last":   slices.Concat(valid, unknown),
			"inside": slices.Concat(valid[:1], unknown, valid[1:]),
		} {
			node := &smtptest.FakeNode{MaxRecipients: 9, MaxErrors: 20}
			s := submit.Sender{Host: "h.example", Nodes: []submit.Node{startNode(t, node)}}
			got, err := s.Send(t.Context(), newMessage(short, to...))
			if err != nil || got.Err != nil || len(got.Rejected) != n || len(got.Accepted) != len(to)-n {
				t.Errorf("%d unknown recipients %s: %d rejected, %d accepted, errors %v and %v", n, name, len(got.Rejected), len(got.Accepted), err, got.Err)
			}
			if mails := node.Messages(); len(mails) != min(len(to)-n, 1) {
				t.Errorf("%d unknown recipients %s: the node received %+v, want the valid recipients once", n, name, mails)
			}
		}
	}
}

func TestSendDoesNotRepeatDeferredRecipientsAfterARejection(t *testing.T) {
	node := &smtptest.FakeNode{MaxRecipients: 9, MaxErrors: 20}
	s := submit.Sender{Host: "h.example", Nodes: []submit.Node{startNode(t, node)}}
	got, err := s.Send(t.Context(), newMessage(short, "no", "later"))
	if err != nil || len(got.Remaining) != 1 || node.RcptCommands() != 2 {
		t.Errorf("Send() = %+v, %v after %d RCPT commands; want one recipient left after 2", got, err, node.RcptCommands())
	}
}

func TestVerifyContinuesBeyondTheErrorLimit(t *testing.T) {
	node := &smtptest.FakeNode{MaxRecipients: 9, MaxErrors: 20}
	s := submit.Sender{Host: "h.example", Nodes: []submit.Node{startNode(t, node)}}
	got, err := s.Verify(t.Context(), "ann", append(unknownRecipients(50), "bob"))
	if err != nil || len(got) != 51 || !got[50].Positive() {
		t.Fatalf("Verify() = %+v, %v; want 51 replies, of which the last is positive", got, err)
	}
	for i, reply := range got[:50] {
		if reply.Code != 550 {
			t.Errorf("reply %d = %s, want 550", i, reply)
		}
	}
}
