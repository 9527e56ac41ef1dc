package rpc

import (
	"context"
	"fmt"
	"slices"
	"testing"
)

// A response that would exceed the cluster's size limit still arrives.
func TestOversizedResponseArrives(t *testing.T) {
	const limit = 16 << 20
	var all []string
	for i := range 150_000 {
		all = append(all, fmt.Sprintf("recipient%d@corp%d.example said 451 4.7.1 Greylisted, please come back in some minutes: https://help.corp%d.example/greylisting", i, i%977, i%977))
	}
	to := func(ctx context.Context, _, _ string, request []byte) ([]byte, error) {
		b, err := NewHandler(func(context.Context, int) ([]string, error) { return all, nil })(ctx, "n1", request)
		if err == nil && len(b) > limit {
			err = fmt.Errorf("%d bytes are too many", len(b))
		}
		return b, err
	}
	got, err := Method[int, []string]("list").Call(t.Context(), to, "n2", 1)
	if err != nil || !slices.Equal(got, all) {
		t.Errorf("Call() returned %d strings, want %d identical ones; error %v", len(got), len(all), err)
	}
}
