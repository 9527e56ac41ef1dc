package node

import (
	"runtime/debug"
	"testing"

	"quorumta/internal/pressure"
)

func TestEnvironmentOverridesTheMemoryLimit(t *testing.T) {
	const chosen = 12345 << 20 // as the runtime would have read it from the environment
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(chosen))
	t.Setenv("GOGC", "100")
	t.Setenv("GOMEMLIMIT", "12345MiB")
	if tuneMemory().SetTarget != nil {
		t.Error("the gauge overrides the environment")
	}
	if got := debug.SetMemoryLimit(-1); got != chosen {
		t.Errorf("with GOMEMLIMIT, the limit is %d, want %d", got, chosen)
	}
	t.Setenv("GOMEMLIMIT", "")
	if tuneMemory().SetTarget != nil {
		t.Error("the gauge overrides the environment")
	}
	if got := debug.SetMemoryLimit(-1); got != pressure.DefaultMemoryLimit() {
		t.Errorf("without GOMEMLIMIT, the limit is %d, want %d", got, pressure.DefaultMemoryLimit())
	}
}
