package queue

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// treatedSubmission returns a submission in which one rule sets a variable for recipient a, and another holds
// recipient b.
func treatedSubmission() intake.Submission {
	s := submission("a@b.example", "b@b.example")
	s.PolicyActions = []event.PolicyAction{
		{Rule: "junk", Handling: mail.Handling{Vars: mail.Vars{{Name: "folder", Text: "junk"}}}, Recipients: []uint32{0}},
		{Rule: "ask", Hold: true, Recipients: []uint32{1}},
	}
	return s
}

func (h *testQueue) commit(s intake.Submission) (mail.MessageID, error) {
	u, err := h.Begin(h.t.Context(), nil, nil, received)
	if err != nil {
		h.t.Fatal(err)
	}
	return u.Commit(s)
}

// Messages with and without per-recipient policy actions survive a restart.
func TestTreatmentsSurviveARestart(t *testing.T) {
	fs := vfs.NewMem()
	h := openOn(t, fs, 1, Options{})
	h.awaitLeader()
	old := h.submit([]byte("x\r\n"), "a@b.example")
	id, err := h.commit(treatedSubmission())
	if err != nil {
		t.Fatal(err)
	}
	h.close()
	h = openOn(t, fs, 1, Options{})
	o := h.awaitLeader()
	if m, ok := o.Message(old); !ok || m.Recipients[0].Phase != state.Pending || !m.Handling(0).IsZero() {
		t.Errorf("message without actions = %+v, want pending with no handling", m)
	}
	m, ok := o.Message(id)
	if !ok || m.Held || m.Handling(0).Vars.Get("folder") != "junk" || m.Recipients[1].Phase != state.Held || m.RecipientHoldReason(1) != "held by rule ask" {
		t.Errorf("message after restart = %+v, want folder=junk for recipient 0 and recipient 1 held by rule", m)
	}
}

// A message is listed as held if a rule holds any of its recipients. Releasing one recipient leaves the others
// held.
func TestReleasingOneRecipient(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	s := treatedSubmission()
	s.Envelope.Recipients = append(s.Envelope.Recipients, mail.Recipient{Address: recipient("c")})
	s.PolicyActions[1].Recipients = []uint32{1, 2}
	id, err := h.commit(s)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]int{"held": 1, "due": 1, "deferred": 0} {
		if page, err := h.List(t.Context(), query.Selection{State: name}, "", 10); err != nil || len(page.Messages) != want {
			t.Errorf("List(%s) = %d messages, %v, want %d", name, len(page.Messages), err, want)
		}
	}
	if totals, err := h.Count(t.Context()); err != nil || totals.Held != 1 {
		t.Errorf("Count() = %+v, %v, want 1 held", totals, err)
	}
	if _, err := o.Claim(t.Context(), id, []uint32{1}); !errors.Is(err, leader.ErrStale) {
		t.Errorf("Claim() of a held recipient = %v, want ErrStale", err)
	}
	if _, err := h.ReleaseRecipients(t.Context(), id, []mail.Address{recipient("a")}, "op", ""); !errors.Is(err, ErrRefused) {
		t.Errorf("ReleaseRecipients() of a recipient that is not held = %v, want ErrRefused", err)
	}
	if n, err := h.ReleaseRecipients(t.Context(), id, []mail.Address{recipient("b")}, "op", ""); err != nil || n != 1 {
		t.Errorf("ReleaseRecipients() = %d, %v, want 1", n, err)
	}
	if _, err := o.Claim(t.Context(), id, []uint32{0, 1}); err != nil {
		t.Error(err)
	}
	if _, err := o.Claim(t.Context(), id, []uint32{2}); !errors.Is(err, leader.ErrStale) {
		t.Errorf("Claim() of the recipient that is still held = %v, want ErrStale", err)
	}
	if err := h.ApplyAction(t.Context(), ActionRelease, id, "op", ""); err != nil {
		t.Error(err)
	}
	if _, err := o.Claim(t.Context(), id, []uint32{2}); err != nil {
		t.Error(err)
	}
}
