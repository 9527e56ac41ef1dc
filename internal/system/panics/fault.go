// Package panics keeps a fault of the program to the work at hand: one message that
// it cannot bear must not end a node, and then the next one that takes it over. Nor
// must a request.
package panics

import (
	"fmt"
	"log/slog"
	"runtime/debug"
)

// Error is a panic that ended a piece of work.
type Error struct{ Panic any }

// Error says what went wrong, without the stack.
func (e *Error) Error() string { return fmt.Sprintf("internal error: %v", e.Panic) }

// Caught puts a panic on record, with its stack, and returns it as an error; nil where
// there was none. A deferred function calls it with what recover says. at names the
// work.
func Caught(log *slog.Logger, at string, panicked any) error {
	if panicked == nil {
		return nil
	}
	p := elsewhere(panicked)
	log.Error("internal error: please report this bug as described in CONTRIBUTING.md", "at", at, "panic", fmt.Sprint(p.value), "stack", string(p.stack))
	return &Error{p.value}
}

// carried is a panic of another goroutine, with the stack that it had there.
type carried struct {
	value any
	stack []byte
}

// elsewhere is a recovered value with the stack of this goroutine, unless it was carried here.
func elsewhere(panicked any) *carried {
	if c, ok := panicked.(*carried); ok {
		return c
	}
	return &carried{panicked, debug.Stack()}
}
