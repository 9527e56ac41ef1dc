package queue

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/state"
)

// asked is a submission to a, of whom a rule has set something, and to b, about whom an
// operator decides.
func asked() Submission {
	s := submission("a@b.example", "b@b.example")
	s.Treatments = []event.Treatment{
		{Rule: "junk", Handling: mail.Handling{Vars: mail.Vars{{Name: "folder", Text: "junk"}}}, Recipients: []uint32{0}},
		{Rule: "ask", Hold: true, Recipients: []uint32{1}},
	}
	return s
}

func (h *house) commit(s Submission) (mail.MessageID, error) {
	u, err := h.Begin(h.t.Context(), received)
	if err != nil {
		h.t.Fatal(err)
	}
	return u.Commit(s)
}

// What rules say of recipients waits for the end of the upgrade: the client comes again.
// What was accepted before is there, and what is accepted then survives a restart.
func TestTreatmentsAfterUpgradeAndRestart(t *testing.T) {
	fs := vfs.NewMem()
	h := openOn(t, fs, 1, Options{Level: func() int { return 6 }})
	h.office()
	old := h.submit([]byte("x\r\n"), "a@b.example")
	if _, err := h.commit(asked()); !errors.Is(err, intake.ErrTreatments) {
		t.Errorf("at level 6: %v", err)
	}
	h.close()
	h = openOn(t, fs, 1, Options{})
	h.office()
	id, err := h.commit(asked())
	if err != nil {
		t.Fatal(err)
	}
	h.close()
	h = openOn(t, fs, 1, Options{})
	o := h.office()
	if m, ok := o.Message(old); !ok || m.Recipients[0].Phase != state.Pending || !m.Handling(0).IsZero() {
		t.Errorf("what was there before: %+v", m)
	}
	m, ok := o.Message(id)
	if !ok || m.Held || m.Handling(0).Vars.Get("folder") != "junk" || m.Recipients[1].Phase != state.Held || m.WhyHeld(1) != "held by rule ask" {
		t.Errorf("what is there after a restart: %+v", m)
	}
}

// A message is found among the held ones as soon as a rule holds one of its recipients; who
// is released alone is tried, and the others wait on.
func TestReleasingOneRecipient(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.office()
	s := asked()
	s.Envelope.Recipients = append(s.Envelope.Recipients, mail.Recipient{Address: recipient("c")})
	s.Treatments[1].Recipients = []uint32{1, 2}
	id, err := h.commit(s)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]int{"held": 1, "due": 1, "deferred": 0} {
		if page, err := h.List(t.Context(), Selection{State: name}, "", 10); err != nil || len(page.Messages) != want {
			t.Errorf("%d are %s, %v", len(page.Messages), name, err)
		}
	}
	if totals, err := h.Count(t.Context()); err != nil || totals.Held != 1 {
		t.Errorf("%+v, %v", totals, err)
	}
	if _, err := o.Claim(t.Context(), id, []uint32{1}); !errors.Is(err, ErrStale) {
		t.Errorf("one that is held is claimed: %v", err)
	}
	if _, err := h.ReleaseRecipients(t.Context(), id, []mail.Address{recipient("a")}, "op"); !errors.Is(err, ErrRefused) {
		t.Errorf("one that is not held is released: %v", err)
	}
	if n, err := h.ReleaseRecipients(t.Context(), id, []mail.Address{recipient("b")}, "op"); err != nil || n != 1 {
		t.Errorf("%d, %v", n, err)
	}
	if _, err := o.Claim(t.Context(), id, []uint32{0, 1}); err != nil {
		t.Error(err)
	}
	if _, err := o.Claim(t.Context(), id, []uint32{2}); !errors.Is(err, ErrStale) {
		t.Errorf("the other one is claimed: %v", err)
	}
	if err := h.Operate(t.Context(), ActRelease, id, "op", ""); err != nil {
		t.Error(err)
	}
	if _, err := o.Claim(t.Context(), id, []uint32{2}); err != nil {
		t.Error(err)
	}
}
