package intake

import (
	"sync"

	"quorumta/queue/event"
)

// bufferPool reuses the buffers of parts, which saves allocating a mebibyte per large message. It is safe for
// concurrent use.
type bufferPool struct{ free sync.Pool }

// get returns an empty buffer for one part.
func (b *bufferPool) get() []byte {
	if block, ok := b.free.Get().(*[event.MaxPartBytes]byte); ok {
		return block[:0]
	}
	return make([]byte, 0, event.MaxPartBytes)
}

// put returns unreferenced buffers to the pool.
func (b *bufferPool) put(parts [][]byte) {
	for _, p := range parts {
		if cap(p) == event.MaxPartBytes { // only buffers from get
			b.free.Put((*[event.MaxPartBytes]byte)(p[:event.MaxPartBytes]))
		}
	}
}
