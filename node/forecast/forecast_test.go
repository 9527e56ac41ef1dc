package forecast

import (
	"context"
	"errors"
	"io"
	"testing"
)

func waits(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestAStepThatFailsEndsTheOthers(t *testing.T) {
	if err := runConcurrently(t.Context(), waits, func(context.Context) error { return io.ErrUnexpectedEOF }); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("runConcurrently() = %v, want the failing step's error", err)
	}
}

// TestStepPanicReachesCaller matters because the server recovers panics only in the request's goroutine.
func TestAPanicComesToTheCaller(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("runConcurrently() did not panic in the caller")
		}
	}()
	_ = runConcurrently(t.Context(), waits, func(context.Context) error { panic("as told") })
}
