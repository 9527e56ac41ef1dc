package goroutine

import (
	"log/slog"
	"net/http"
	"sync"
)

// Group runs parts of a request concurrently and forwards their first panic to Wait. A server recovers panics
// only in the request's own goroutine; anywhere else they would crash the process. The zero value is ready to
// use.
type Group struct {
	running sync.WaitGroup

	mu    sync.Mutex // guards first
	first *stackedPanic
}

// Go runs f in a new goroutine and saves its panic, if any, for Wait.
func (g *Group) Go(f func()) {
	g.running.Go(func() {
		defer func() {
			if panicked := recover(); panicked != nil {
				g.mu.Lock()
				defer g.mu.Unlock()
				if g.first == nil {
					g.first = withStack(panicked)
				}
			}
		}()
		f()
	})
}

// Wait blocks until all goroutines have returned. If one of them panicked, Wait panics in the caller's
// goroutine.
func (g *Group) Wait() {
	g.running.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.first != nil {
		panic(g.first)
	}
}

// CatchPanic calls f. If f panics, CatchPanic logs the panic and returns it as an error. at names the operation.
func CatchPanic(log *slog.Logger, operation string, f func()) (err error) {
	defer func() { err = ReportPanic(log, operation, recover()) }()
	f()
	return nil
}

// RecoverHandler wraps next so that a panic is logged and the response is aborted. A client must not mistake a
// partial response for a complete one.
func RecoverHandler(log func() *slog.Logger, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			panicked := recover()
			if panicked == nil {
				return
			}
			if panicked != http.ErrAbortHandler { //nolint:errorlint // it is panicked with as it is
				_ = ReportPanic(log(), r.URL.Path, panicked)
			}
			panic(http.ErrAbortHandler)
		}()
		next.ServeHTTP(w, r)
	})
}
