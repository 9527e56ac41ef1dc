package sendapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/queue"
	"quorumta/queue/kv"
)

// suppressor returns a function that adds a new suppression for an application, with a reason of the given size.
func suppressor(t *testing.T, q *queue.Queue) func(application string, size int) error {
	s, err := New(Options{Queue: q, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	return func(application string, size int) error {
		n++
		ctx := context.WithValue(t.Context(), callerKey{}, caller{application: application})
		_, err := s.addSuppression(ctx, &SuppressionAdd{Address: fmt.Sprintf("r%d@x.example", n), Reason: strings.Repeat("x", size)})
		return err
	}
}

// An application with the maximum number of suppressions does not block another.
func TestSuppressionsAreCountedPerApplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t)
		for i := range maxSuppressed - 1 {
			if err := q.SetEntry(t.Context(), fmt.Sprint(suppressionPrefix("news"), i), "", time.Time{}); err != nil {
				t.Fatal(err)
			}
		}
		suppress := suppressor(t, q)
		if last, more, other := suppress("news", 0), suppress("news", 0), suppress("shop", 0); last != nil || other != nil || !errors.Is(more, kv.ErrFull) {
			t.Errorf("the last suppression: %v; one more: %v; another application's: %v; want only the second to fail", last, more, other)
		}
	})
}
