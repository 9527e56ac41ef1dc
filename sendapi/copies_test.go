package sendapi

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// Webhooks get the same events as MessageEvents.
func TestApplicationNeitherSeesNorCancelsACopy(t *testing.T) {
	q := newQueue(t)
	send(t, q, "other") // waits until the queue is ready
	s, err := New(Options{Queue: q, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	u, err := q.Begin(t.Context(), nil, nil, func(mail.MessageID) []byte { return []byte("Subject: x\r\n\r\n") })
	if err != nil {
		t.Fatal(err)
	}
	id, err := u.Commit(intake.Submission{Application: event.Application{Name: "shop"}, Envelope: mail.Envelope{Recipients: []mail.Recipient{
		{Address: mail.Address{Local: "archive", Domain: "vault.example"}, Copy: true}, {Address: mail.Address{Local: "b", Domain: "y.example"}},
	}}})
	deferred := func(recipients ...uint32) error {
		return q.CommitOutcome(t.Context(), queue.Outcome{ID: id, Events: []event.Event{&event.Deferred{Recipients: recipients, Error: event.ErrorConnect}}})
	}
	if err := errors.Join(err, deferred(0), deferred(0, 1)); err != nil {
		t.Fatal(err)
	}
	ctx := context.WithValue(t.Context(), callerKey{}, caller{application: "shop", checkKey: func() error { return nil }})
	if _, err := s.cancelMessage(ctx, &Cancel{ID: id}); err != nil {
		t.Fatal(err)
	}
	if m, err := q.QueuedMessage(ctx, id); err != nil || !m.Recipients[0].Phase.IsQueued() {
		t.Errorf("Queued() = %+v, %v, want the copy still queued", m, err)
	}
	shown, err := s.showMessage(ctx, &Show{ID: id})
	if text, _ := json.Marshal(shown); err != nil || strings.Contains(string(text), "vault") || shown.Message.State != "ended" {
		t.Errorf("show() = %s, %v, want a completed message without the copy", text, err)
	}
	got := ""
	for cursor, more := "", true; more; {
		page, err := s.listEvents(ctx, &Follow{Cursor: cursor, Limit: 1})
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range page.Events {
			got += e.Event.Event + " " + e.Recipient + ";"
		}
		cursor, more = page.Cursor, len(page.Events) > 0
	}
	if want := "accepted ;deferred b@y.example;removed ;"; got != want {
		t.Errorf("the events are %q, want %q", got, want)
	}
}
