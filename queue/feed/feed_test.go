package feed

import (
	"context"
	"errors"
	"testing"
)

func records(n int) []string {
	return make([]string, n)
}

func TestFollowerGetsRetainedThenNewRecords(t *testing.T) {
	var f Feed[string]
	f.Publish([]string{"a"})
	w := f.Follow(DefaultMaxPending)
	defer w.Close()
	got, err := w.Next(t.Context())
	if err != nil || len(got) != 1 || got[0] != "a" {
		t.Fatalf("Next() = %v, %v, want [a]", got, err)
	}
	go f.Publish([]string{"b"})
	if got, err = w.Next(t.Context()); err != nil || len(got) != 1 || got[0] != "b" {
		t.Fatalf("Next() = %v, %v, want [b]", got, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err = w.Next(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Next() = %v, want context.Canceled", err)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	var f Feed[string]
	w := f.Follow(DefaultMaxPending)
	for range 2 * DefaultMaxPending / 1000 {
		f.Publish(records(1000))
	}
	if len(f.recent) > 2*minRetained {
		t.Errorf("%d records are retained, want at most %d", len(f.recent), 2*minRetained)
	}
	if _, err := w.Next(t.Context()); !errors.Is(err, ErrBehind) {
		t.Errorf("err = %v, want ErrBehind", err)
	}
	w.Close()
	if len(f.followers) != 0 {
		t.Error("a closed follower is kept")
	}
}
