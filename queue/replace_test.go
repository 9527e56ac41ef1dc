package queue

import (
	"testing"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Who replaces a message by a report hears whether the report is on record: also where the first try
// had an unknown outcome, and not where the message had ended before.
func TestReplaceTellsWhetherTheReportIsOnRecord(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.office()
	for name, want := range map[string]bool{"open": true, "unknown": true, "ended": false} {
		id := h.submit([]byte("x\r\n"), "a@b.example")
		switch name {
		case "unknown":
			h.faults.set(func() {
				h.faults.propose = func(_ uint16, e event.Entry, next func() ([]cluster.Result, error)) ([]cluster.Result, error) {
					results, err := next()
					if has(e, event.KindRemoved) {
						h.faults.set(func() { h.faults.propose = nil })
						err = cluster.ErrUnknownOutcome
					}
					return results, err
				}
			})
		case "ended":
			if err := h.Operate(t.Context(), ActRemove, id, "op", ""); err != nil {
				t.Fatal(err)
			}
		}
		report := &event.Accepted{Envelope: mail.Envelope{Recipients: []mail.Recipient{{Address: address("a@b.example")}}}, Content: []byte(name)}
		replaced, err := h.Replace(t.Context(), Outcome{ID: id, Events: []event.Event{&event.Removed{By: "quorumta"}}, Report: report})
		if err != nil || replaced != want {
			t.Errorf("%s: replaced %v, %v", name, replaced, err)
		}
		found := false
		page, err := h.List(t.Context(), Selection{}, "", 10)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range page.Messages {
			found = found || m.Accepted.Cause == id
		}
		if found != want {
			t.Errorf("%s: the report is there: %v", name, found)
		}
		if _, open := o.Message(id); open {
			t.Errorf("%s: the message is still there", name)
		}
	}
}
