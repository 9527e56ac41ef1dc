package goroutine

import (
	"fmt"
	"log/slog"
	"runtime/debug"
)

// PanicError is a recovered panic.
type PanicError struct{ Panic any }

// Error returns the panic value without the stack trace.
func (e *PanicError) Error() string { return fmt.Sprintf("internal error: %v", e.Panic) }

// ReportPanic logs a recovered panic with its stack trace and returns it as an error, or returns nil if panicked is
// nil. Call it from a deferred function with the result of recover. at names the operation.
func ReportPanic(log *slog.Logger, operation string, panicked any) error {
	if panicked == nil {
		return nil
	}
	p := withStack(panicked)
	log.Error("internal error: please report this bug as described in CONTRIBUTING.md", "at", operation, "panic", fmt.Sprint(p.value), "stack", string(p.stack))
	return &PanicError{p.value}
}

// stackedPanic is a panic value with the stack trace of the goroutine that raised it.
type stackedPanic struct {
	value any
	stack []byte
}

// withStack attaches the current stack trace to a recovered value, unless it already has one.
func withStack(panicked any) *stackedPanic {
	if c, ok := panicked.(*stackedPanic); ok {
		return c
	}
	return &stackedPanic{panicked, debug.Stack()}
}
