package goroutine

// GrowStack grows the calling goroutine's stack to at least 16 KiB. A stack starts small, and each doubling
// adjusts every frame on it, so one step at the start of a goroutine costs far less than several in the depth of
// its calls. The garbage collector shrinks the stack again if it stays unused.
//
//go:noinline
func GrowStack() {
	var frame [8 << 10]byte
	keepAlive(frame[:])
}

// keepAlive keeps the compiler from removing its argument.
//
//go:noinline
func keepAlive([]byte) {}
