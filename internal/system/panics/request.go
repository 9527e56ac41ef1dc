package panics

import (
	"log/slog"
	"net/http"
	"sync"
)

// Group runs parts of a request beside each other. A server catches what panics in the goroutine
// of a request alone; in any other it ends the process. The zero value is ready.
type Group struct {
	running sync.WaitGroup

	mu    sync.Mutex // guards first
	first *carried
}

// Go runs f in a goroutine of its own.
func (g *Group) Go(f func()) {
	g.running.Go(func() {
		defer func() {
			if panicked := recover(); panicked != nil {
				g.mu.Lock()
				defer g.mu.Unlock()
				if g.first == nil {
					g.first = elsewhere(panicked)
				}
			}
		}()
		f()
	})
}

// Wait returns when all have returned. It panics if one of them has, in the goroutine of who waits.
func (g *Group) Wait() {
	g.running.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.first != nil {
		panic(g.first)
	}
}

// Try calls f. A panic of it is put on record, and returned as an error; at names the work.
func Try(log *slog.Logger, at string, f func()) (err error) {
	defer func() { err = Caught(log, at, recover()) }()
	f()
	return nil
}

// Handler puts a panic of next on record, and breaks off the answer: a client must not take half of
// one for the whole.
func Handler(log func() *slog.Logger, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			panicked := recover()
			if panicked == nil {
				return
			}
			if panicked != http.ErrAbortHandler { //nolint:errorlint // it is panicked with as it is
				_ = Caught(log(), r.URL.Path, panicked)
			}
			panic(http.ErrAbortHandler)
		}()
		next.ServeHTTP(w, r)
	})
}
