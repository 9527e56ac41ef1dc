package api

import (
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
)

const (
	// lingerTime is for how long the rest of a refused request is read, and lingerTimes how many times the
	// longest request that is taken.
	lingerTime  = 10 * time.Second
	lingerTimes = 10
)

// statuses are those of the errors with which a request is refused before it is read.
var statuses = map[connect.Code]int{
	connect.CodeInvalidArgument: http.StatusBadRequest, connect.CodeUnauthenticated: http.StatusUnauthorized,
	connect.CodeResourceExhausted: http.StatusTooManyRequests, connect.CodeUnavailable: http.StatusServiceUnavailable,
	connect.CodeCanceled: 499, // as Connect has it
}

// refuse answers a request that is not read to its end. Then it throws away up to so many octets of the
// rest: many clients read no answer before they have sent all, and would see a broken connection alone.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, err error, rest int64) {
	err = coded(err)
	s.count(r.Context(), "", err)
	code := connect.CodeOf(err)
	if code == connect.CodeUnavailable || code == connect.CodeResourceExhausted {
		w.Header().Set("Retry-After", "1")
	}
	c := http.NewResponseController(w)
	_ = c.EnableFullDuplex() // HTTP/2 is so anyway
	if r.ProtoMajor == 1 && r.ContentLength != 0 {
		w.Header().Set("Connection", "close")
	}
	writeFailure(w, statuses[code], failureOf(err))
	if c.Flush() == nil && r.Header.Get("Expect") == "" && c.SetReadDeadline(time.Now().Add(lingerTime)) == nil {
		_, _ = io.CopyN(io.Discard, r.Body, rest)
	}
}

func writeFailure(w http.ResponseWriter, status int, f *Failure) {
	text, _ := json.Marshal(f) // texts can be encoded
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(status)
	_, _ = w.Write(text) // who has gone needs no answer
}

// plainErrors are those that libraries give without JSON.
var plainErrors = map[int]Failure{
	http.StatusNotFound:             {"not_found", "no such method; GET /v1/openapi.json lists all methods"},
	http.StatusMethodNotAllowed:     {"invalid_argument", "API methods must be called with POST"},
	http.StatusUnsupportedMediaType: {"invalid_argument", "unsupported content type; send Content-Type: application/json"},
}

// jsonErrors writes them as JSON, too.
type jsonErrors struct {
	http.ResponseWriter
	replaced bool
}

// WriteHeader implements http.ResponseWriter.
func (w *jsonErrors) WriteHeader(status int) {
	f, plain := plainErrors[status]
	if w.replaced = plain && !strings.Contains(w.Header().Get("Content-Type"), "json"); w.replaced {
		writeFailure(w.ResponseWriter, status, &f)
		return
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *jsonErrors) Write(b []byte) (int, error) {
	if w.replaced {
		return len(b), nil
	}
	return w.ResponseWriter.Write(b)
}
