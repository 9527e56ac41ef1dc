package sendapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/admin"
	"quorumta/internal/formatversion"
	"quorumta/queue"
	"quorumta/queue/kv"
	"quorumta/queue/state"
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

// A store that one application has filled at an older format version serves operators and other applications
// again as soon as the upgrade is finished, and loses nothing.
func TestUpgradeSeparatesBudgets(t *testing.T) {
	for _, older := range []int{7, formatversion.Applications - 1} {
		synctest.Test(t, func(t *testing.T) {
			var level atomic.Int64
			level.Store(int64(older))
			q := newQueueAt(t, func() int { return int(level.Load()) })
			suppress := suppressor(t, q)
			for size := 60_000; size > 0; size /= 4 {
				for suppress("news", size) == nil {
				}
			}
			stored := len(q.ListEntries(admin.SuppressionKeyPrefix))
			suspension := state.Entry{Key: "suspend/login/news", By: "op", Reason: strings.Repeat("x", 200)}
			if err := q.SetOperatorEntry(t.Context(), suspension); !errors.Is(err, kv.ErrFull) {
				t.Fatalf("at format version %d, NoteBy() = %v, want the shared limit to apply", older, err)
			}
			level.Store(formatversion.Applications)
			if err := errors.Join(q.SetOperatorEntry(t.Context(), suspension), q.SetEntry(t.Context(), "audit/other/1", "x", time.Time{}), suppress("shop", 200)); err != nil {
				t.Errorf("after the upgrade from format version %d: %v", older, err)
			}
			if err := suppress("news", 0); !errors.Is(err, kv.ErrFull) || !strings.Contains(err.Error(), "application news has used up its budget for suppressions") {
				t.Errorf("adding to a list that is over its budget: %v, want an error that names the budget", err)
			}
			if got := len(q.ListEntries(suppressionPrefix("news"))); got != stored {
				t.Errorf("%d of %d suppressions are left", got, stored)
			}
		})
	}
}

// An application with the maximum number of suppressions does not block another.
func TestSuppressionsAreCountedPerApplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var level atomic.Int64
		level.Store(formatversion.Applications)
		q := newQueueAt(t, func() int { return int(level.Load()) })
		for i := range maxSuppressed - 1 {
			if err := q.SetEntry(t.Context(), fmt.Sprint(suppressionPrefix("news"), i), "", time.Time{}); err != nil {
				t.Fatal(err)
			}
		}
		suppress := suppressor(t, q)
		if last, more, other := suppress("news", 0), suppress("news", 0), suppress("shop", 0); last != nil || other != nil || !errors.Is(more, kv.ErrFull) {
			t.Errorf("the last suppression: %v; one more: %v; another application's: %v; want only the second to fail", last, more, other)
		}
		level.Store(formatversion.Applications - 1)
		if err := suppress("shop", 0); !errors.Is(err, kv.ErrFull) {
			t.Errorf("without budgets: %v, want half of the entries to be left to operators", err)
		}
	})
}
