package call

import (
	"context"
	"errors"
	"testing"
)

func TestCallRoundTrip(t *testing.T) {
	double := HandlerOf(func(_ context.Context, n int) (int, error) {
		if n < 0 {
			return 0, errors.New("negative")
		}
		return 2 * n, nil
	})
	to := func(ctx context.Context, _, _ string, request []byte) ([]byte, error) {
		return double(ctx, "n1", request)
	}
	if got, err := Do[int, int](t.Context(), to, "n2", "double", 21); got != 42 || err != nil {
		t.Errorf("Do(21) = %d, %v, want 42", got, err)
	}
	if _, err := Do[int, int](t.Context(), to, "n2", "double", -1); err == nil {
		t.Error("Do() = nil, want the handler's error")
	}
	if _, err := Do[string, int](t.Context(), to, "n2", "double", "x"); err == nil {
		t.Error("Do() with the wrong request type succeeded, want an error")
	}
	if _, err := Do[int, string](t.Context(), to, "n2", "double", 1); err == nil {
		t.Error("Do() with the wrong response type succeeded, want an error")
	}
	if _, err := Do[chan int, int](t.Context(), to, "n2", "double", nil); err == nil {
		t.Error("Do() with an unencodable request succeeded, want an error")
	}
}
