package queue

import (
	"testing"

	"quorumta/cluster/group"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/query"
)

// Replace reports whether the DSN was committed: true even after an unknown outcome, and false if the message
// had already completed.
func TestReplaceReportsWhetherDSNWasCommitted(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	for name, want := range map[string]bool{"open": true, "unknown": true, "ended": false} {
		id := h.submit([]byte("x\r\n"), "a@b.example")
		switch name {
		case "unknown":
			h.faults.set(func() {
				h.faults.propose = func(_ uint16, e event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
					results, err := next()
					if has(e, event.KindRemoved) {
						h.faults.set(func() { h.faults.propose = nil })
						err = group.ErrUnknownOutcome
					}
					return results, err
				}
			})
		case "ended":
			if err := h.ApplyAction(t.Context(), ActionRemove, id, "op", ""); err != nil {
				t.Fatal(err)
			}
		}
		report := &event.Accepted{Envelope: mail.Envelope{Recipients: []mail.Recipient{{Address: address("a@b.example")}}}, Content: []byte(name)}
		replaced, err := h.CommitReplacement(t.Context(), Outcome{ID: id, Events: []event.Event{&event.Removed{By: "quorumta"}}, Report: report})
		if err != nil || replaced != want {
			t.Errorf("%s: Replace() = %v, %v, want %v", name, replaced, err, want)
		}
		found := false
		page, err := h.List(t.Context(), query.Selection{}, "", 10)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range page.Messages {
			found = found || m.Accepted.Cause == id
		}
		if found != want {
			t.Errorf("%s: DSN queued = %v, want %v", name, found, want)
		}
		if _, open := o.Message(id); open {
			t.Errorf("%s: the original message is still queued", name)
		}
	}
}
