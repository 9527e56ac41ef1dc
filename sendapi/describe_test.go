package sendapi

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/queue"
)

// Applications and operators both see the events that a later success would hide.
func TestWebhookShowsWaitingEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueWith(t, queue.Options{})
		s, err := New(Options{Queue: q, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
		if err != nil {
			t.Fatal(err)
		}
		send(t, q, "shop")
		ctx := context.WithValue(t.Context(), callerKey{}, caller{application: "shop"})
		if _, err := s.setWebhook(ctx, &WebhookSet{Name: "orders", URL: "https://shop.example/"}); err != nil {
			t.Fatal(err)
		}
		for _, want := range []backlog{{Waiting: 5, Failure: "422"}, {}} {
			stored, _ := json.Marshal(checkpoint{LastResponse: "200 OK", At: time.Now(), backlog: want})
			if err := q.SetEntry(ctx, checkpointPrefix+"shop/orders", string(stored), time.Time{}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			list, err := s.listWebhooks(ctx, nil)
			if err != nil {
				t.Fatal(err)
			}
			if w := list.Webhooks[0]; (backlog{w.Waiting, w.Failure}) != want || w.LastResponse != "200 OK" {
				t.Errorf("WebhookList returns %+v, want %+v and the last response", w, want)
			}
			if w := DescribeApplication(q, "shop").Webhooks[0]; (backlog{w.Waiting, w.Failure}) != want {
				t.Errorf("DescribeApplication returns %+v, want %+v", w, want)
			}
		}
	})
}
