package sendapi

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// MessageEvents and webhooks read the same events, under the API key and under the name that a rule assigned.
func TestApplicationFollowsItsResentMail(t *testing.T) {
	q := newQueueWith(t, queue.Options{Retention: func() queue.Retention { return queue.Retention{Failed: time.Hour} }})
	send(t, q, "other") // waits until the queue is ready
	u, err := q.Begin(t.Context(), nil, nil, func(mail.MessageID) []byte { return []byte("Subject: x\r\n\r\n") })
	if err != nil {
		t.Fatal(err)
	}
	original, err := u.Commit(intake.Submission{
		Envelope:            mail.Envelope{Recipients: []mail.Recipient{{Address: mail.Address{Local: "b", Domain: "y.example"}}}},
		Application:         event.Application{Name: "shop", Tags: mail.Vars{{Name: "order", Text: "77"}}},
		AssignedApplication: mail.NamedApplication("billing"), OwnClient: true, Trace: event.Trace{TraceID: [16]byte{1}},
	})
	if err := errors.Join(err, q.Bounce(t.Context(), original, &event.Bounced{By: "op"}, nil)); err != nil {
		t.Fatal(err)
	}
	done, err := q.Resend(t.Context(), queue.ResendRequest{ID: original, By: "op"})
	if err != nil {
		t.Fatal(err)
	}
	resent := done.Copies[0]
	if err := q.Bounce(t.Context(), resent, &event.Bounced{By: "op"}, nil); err != nil {
		t.Fatal(err)
	}
	history := q.LocalHistory(resent)
	if history[0].Event.(*event.Accepted).Trace.TraceID != [16]byte{1} {
		t.Error("the copy is not in the trace of the original")
	}
	for application, want := range map[string]int{"shop": 2, "billing": 2, "other": 0} {
		events, err := q.ApplicationEvents(t.Context(), application, positions{}, time.Time{}, maxPageSize)
		if err != nil {
			t.Fatal(err)
		}
		got := 0
		for _, e := range toEventList(events) {
			text, _ := json.Marshal(e)
			if e.ID == resent && e.Tags["order"] == "77" && strings.Contains(string(text), `"resent_of":"`+string(original)) {
				got++
			}
		}
		if shown := isSentBy(history, application); got != want || shown != (want > 0) {
			t.Errorf("%s gets %d events of the copy, want %d; it can show the copy: %t", application, got, want, shown)
		}
	}
}
