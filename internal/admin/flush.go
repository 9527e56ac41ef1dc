package admin

import (
	"net/http"
	"sync"
	"time"
)

// flushDelay is how long a flush is delayed so that more messages can share it.
const flushDelay = 20 * time.Millisecond

// batchFlushes wraps h so that stream messages written within flushDelay are flushed together. Otherwise every
// event of a large history would cost two wake-ups.
func batchFlushes(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		g := &batchingWriter{ResponseWriter: w}
		defer g.stop()
		h.ServeHTTP(g, r)
	})
}

// batchingWriter is a ResponseWriter that delays flushes. net/http flushes once more after the handler
// returns.
type batchingWriter struct {
	http.ResponseWriter

	mu    sync.Mutex
	begun bool // the header has been sent, so a delayed flush will not read it
	timer *time.Timer
	ended bool
}

// Unwrap returns the underlying writer for http.ResponseController.
func (g *batchingWriter) Unwrap() http.ResponseWriter { return g.ResponseWriter }

// Write writes to the underlying writer, excluding a concurrent delayed flush.
func (g *batchingWriter) Write(b []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ResponseWriter.Write(b)
}

// Flush implements http.Flusher. The first call flushes immediately, and later calls within flushDelay.
func (g *batchingWriter) Flush() {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case !g.begun:
		g.begun = true
		g.flushLocked()
	case g.timer == nil:
		g.timer = time.AfterFunc(flushDelay, func() {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.timer = nil
			if !g.ended {
				g.flushLocked()
			}
		})
	}
}

func (g *batchingWriter) flushLocked() {
	if f, ok := g.ResponseWriter.(http.Flusher); ok {
		f.Flush()
	}
}

// stop cancels any pending flush. Call it when the handler returns, after which the writer must not be used.
func (g *batchingWriter) stop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ended = true
	if g.timer != nil {
		g.timer.Stop()
	}
}
