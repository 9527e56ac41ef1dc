package preview

import (
	"context"
	"errors"
	"io"
	"testing"
)

func blockUntilCanceled(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestFailingStepCancelsOthers(t *testing.T) {
	if err := runConcurrently(t.Context(), blockUntilCanceled,
		func(context.Context) error { return io.ErrUnexpectedEOF }); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("runConcurrently() = %v, want the failing step's error", err)
	}
}

// TestStepPanicReachesCaller matters because the server recovers panics only in the request's goroutine.
func TestStepPanicReachesCaller(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("runConcurrently() did not panic in the caller")
		}
	}()
	_ = runConcurrently(t.Context(), blockUntilCanceled, func(context.Context) error { panic("as told") })
}

func TestEffectWithoutRecipientNamesNoEmptyDomain(t *testing.T) {
	e := effect{domains: []string{"", "dest.example"}}
	e.Decisions, e.Messages = 2, 2
	if got, want := e.describe(change{description: "would be rejected"}), "2 recipients would be rejected."; got != want {
		t.Errorf("describe() = %q, want %q", got, want)
	}
}
