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

	mu         sync.Mutex
	headerSent bool // the header has been sent, so a delayed flush will not read it
	timer      *time.Timer
	stopped    bool
}

// Unwrap returns the underlying writer for http.ResponseController.
func (w *batchingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Write writes to the underlying writer, excluding a concurrent delayed flush.
func (w *batchingWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ResponseWriter.Write(b)
}

// Flush implements http.Flusher. The first call flushes immediately, and later calls within flushDelay.
func (w *batchingWriter) Flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case !w.headerSent:
		w.headerSent = true
		w.flushLocked()
	case w.timer == nil:
		w.timer = time.AfterFunc(flushDelay, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.timer = nil
			if !w.stopped {
				w.flushLocked()
			}
		})
	}
}

func (w *batchingWriter) flushLocked() {
	if f, ok := w.ResponseWriter.(http.Flusher); ok {
		f.Flush()
	}
}

// stop cancels any pending flush. Call it when the handler returns, after which the writer must not be used.
func (w *batchingWriter) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	if w.timer != nil {
		w.timer.Stop()
	}
}
