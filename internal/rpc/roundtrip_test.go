package rpc

import (
	"context"
	"errors"
	"testing"
)

func TestCallRoundTrip(t *testing.T) {
	double := NewHandler(func(_ context.Context, n int) (int, error) {
		if n < 0 {
			return 0, errors.New("negative")
		}
		return 2 * n, nil
	})
	to := func(ctx context.Context, _, _ string, request []byte) ([]byte, error) {
		return double(ctx, "n1", request)
	}
	if got, err := Method[int, int]("double").Call(t.Context(), to, "n2", 21); got != 42 || err != nil {
		t.Errorf("Call(21) = %d, %v, want 42", got, err)
	}
	if _, err := Method[int, int]("double").Call(t.Context(), to, "n2", -1); err == nil {
		t.Error("Call() = nil, want the handler's error")
	}
	if _, err := Method[string, int]("double").Call(t.Context(), to, "n2", "x"); err == nil {
		t.Error("Call() with the wrong request type succeeded, want an error")
	}
	if _, err := Method[int, string]("double").Call(t.Context(), to, "n2", 1); err == nil {
		t.Error("Call() with the wrong response type succeeded, want an error")
	}
	if _, err := Method[chan int, int]("double").Call(t.Context(), to, "n2", nil); err == nil {
		t.Error("Call() with an unencodable request succeeded, want an error")
	}
}
