package goroutine

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// broken is a handler that panics in a Group's goroutine.
func broken(http.ResponseWriter, *http.Request) {
	var g Group
	done := false
	g.Go(func() { done = true })
	g.Go(func() { panic("no such shard") })
	defer func() {
		if !done {
			panic("the others were not waited for")
		}
	}()
	g.Wait()
}

func TestPanicAbortsOnlyItsRequest(t *testing.T) {
	var output bytes.Buffer
	log := slog.New(slog.NewTextHandler(&output, nil))
	s := httptest.NewServer(RecoverHandler(func() *slog.Logger { return log }, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/broken":
			broken(w, r)
		case "/left":
			panic(http.ErrAbortHandler)
		}
	})))
	defer s.Close()
	for _, x := range []struct {
		path string
		ends bool
	}{{"/broken", false}, {"/left", false}, {"/", true}} {
		r, err := http.Get(s.URL + x.path)
		if (err == nil) != x.ends {
			t.Errorf("GET %s = %v, want success: %t", x.path, err, x.ends)
		}
		if err == nil {
			_ = r.Body.Close()
		}
	}
	if text := output.String(); strings.Count(text, "level=ERROR") != 1 ||
		!strings.Contains(text, "no such shard") || !strings.Contains(text, "goroutine.broken") {
		t.Errorf("log = %s, want one error with the panic value and its original stack", text)
	}
}
