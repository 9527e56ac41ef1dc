package goroutine

import (
	"runtime/debug"
	"testing"
	"unsafe"
)

// descend uses about n KiB of stack.
func descend(n int) {
	var frame [1 << 10]byte
	if n > 1 {
		descend(n - 1)
	}
	keepAlive(frame[:])
}

func TestReservedStackDoesNotMove(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would shrink the stack
	moved := make(chan bool)
	go func() {
		GrowStack()
		var local byte
		before := uintptr(unsafe.Pointer(&local))
		descend(10)
		moved <- uintptr(unsafe.Pointer(&local)) != before
	}()
	if <-moved {
		t.Error("the stack grew again after Reserve")
	}
}
