package admin

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// flushCounter is a ResponseRecorder that counts flushes.
type flushCounter struct {
	*httptest.ResponseRecorder
	times atomic.Int64
}

func (f *flushCounter) Flush() { f.times.Add(1) }

// Messages sent together share a flush, the first is flushed immediately, a single one is flushed after the
// delay, and nothing is flushed after the handler returns.
func TestStreamFlushesAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &flushCounter{ResponseRecorder: httptest.NewRecorder()}
		want := func(period string, times int64) {
			t.Helper()
			if out.times.Load() != times {
				t.Errorf("%s: %d flushes, want %d", period, out.times.Load(), times)
			}
		}
		batchFlushes(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			send := func() {
				if _, err := w.Write([]byte("event\n")); err != nil {
					t.Error(err)
				}
				w.(http.Flusher).Flush()
			}
			send()
			want("the first", 1)
			for range 1000 {
				send()
			}
			want("a thousand at once", 1)
			time.Sleep(2 * flushDelay)
			want("a thousand a little later", 2)
			send()
			time.Sleep(2 * flushDelay)
			want("one alone", 3)
			send()
		})).ServeHTTP(out, nil)
		time.Sleep(time.Second)
		want("the end", 3)
		if n := out.Body.Len(); n != 1003*len("event\n") {
			t.Errorf("the body has %d bytes, want all 1003 events", n)
		}
	})
}
