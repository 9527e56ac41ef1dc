package sendapi

import (
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
)

const (
	// The rest of a rejected request is drained for at most lingerTime, and up to lingerFactor times the
	// maximum request size.
	lingerTime   = 10 * time.Second
	lingerFactor = 10
)

// httpStatuses maps the errors that reject a request before it is decoded to HTTP statuses.
var httpStatuses = map[connect.Code]int{
	connect.CodeInvalidArgument: http.StatusBadRequest, connect.CodeUnauthenticated: http.StatusUnauthorized,
	connect.CodeResourceExhausted: http.StatusTooManyRequests, connect.CodeUnavailable: http.StatusServiceUnavailable,
	connect.CodePermissionDenied: http.StatusForbidden,
	connect.CodeCanceled:         499, // as Connect has it
}

// rejectRequest sends an error response without reading the whole request. It then discards up to maxDrainBytes of the
// body, because many clients read the response only after sending everything and would otherwise see just a
// broken connection.
func (s *Server) rejectRequest(w http.ResponseWriter, r *http.Request, err error, maxDrainBytes int64) {
	err = toAPIError(err)
	s.countRequest(r.Context(), "", err)
	setRetryAfter(w.Header(), err)
	c := http.NewResponseController(w)
	_ = c.EnableFullDuplex() // HTTP/2 is always full duplex
	if r.ProtoMajor == 1 && r.ContentLength != 0 {
		w.Header().Set("Connection", "close")
	}
	writeFailure(w, httpStatuses[connect.CodeOf(err)], toFailure(err))
	if c.Flush() == nil && r.Header.Get("Expect") == "" && c.SetReadDeadline(time.Now().Add(lingerTime)) == nil {
		_, _ = io.CopyN(io.Discard, r.Body, maxDrainBytes)
	}
}

// writeFailure writes f as a JSON error response.
func writeFailure(w http.ResponseWriter, status int, f *Failure) {
	text, _ := json.Marshal(f) // strings can always be encoded
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(status)
	_, _ = w.Write(text) // the client may have disconnected
}

// plainErrors replaces the non-JSON error responses that libraries produce.
var plainErrors = map[int]Failure{
	http.StatusNotFound:             {"not_found", "no such method; GET /v1/openapi.json lists all methods"},
	http.StatusMethodNotAllowed:     {"invalid_argument", "API methods must be called with POST"},
	http.StatusUnsupportedMediaType: {"invalid_argument", "unsupported content type or charset; encode the request as UTF-8 and send Content-Type: application/json"},
}

// jsonErrorWriter is a ResponseWriter that rewrites plainErrors as JSON.
type jsonErrorWriter struct {
	http.ResponseWriter
	replaced bool
}

// WriteHeader implements http.ResponseWriter.
func (w *jsonErrorWriter) WriteHeader(status int) {
	f, plain := plainErrors[status]
	w.replaced = plain && !strings.Contains(w.Header().Get("Content-Type"), "json")
	if w.replaced {
		writeFailure(w.ResponseWriter, status, &f)
		return
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *jsonErrorWriter) Write(b []byte) (int, error) {
	if w.replaced {
		return len(b), nil
	}
	return w.ResponseWriter.Write(b)
}
