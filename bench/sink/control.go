package sink

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
)

// Control returns the handler of the sink's control API:
//
//	GET  /mode   the current Mode
//	POST /mode   set the Mode, given as JSON
//	GET  /stats  the counters
//	GET  /ids    the output of WriteTo
func (s *Sink) Control() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /mode", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, s.Mode()) })
	mux.HandleFunc("GET /stats", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, s.Stats()) })
	mux.HandleFunc("POST /mode", func(w http.ResponseWriter, r *http.Request) {
		var m Mode
		d := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096))
		d.DisallowUnknownFields()
		err := d.Decode(&m)
		if err == nil {
			err = s.SetMode(m)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		writeJSON(w, s.Mode())
	})
	mux.HandleFunc("GET /ids", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/jsonl")
		// A write error only means that the client disconnected.
		_, _ = s.WriteTo(w)
	})
	return mux
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	// A write error only means that the client disconnected.
	_ = json.NewEncoder(w).Encode(v)
}

// Line is one line of the sink's output. The first has the counters, and each other one a message at one
// recipient.
type Line struct {
	Sink *Stats `json:"sink,omitempty"`
	*Arrival
}

// WriteTo writes the result as JSON lines.
func (s *Sink) WriteTo(w io.Writer) (int64, error) {
	// Copy first, so that a slow reader does not hold the lock and block mail.
	stats := s.Stats()
	seen := make([]Arrival, 0, stats.Recipients)
	_ = s.Each(func(v Arrival) error {
		seen = append(seen, v)
		return nil
	})
	c := &countingWriter{w: w}
	b := bufio.NewWriterSize(c, 64<<10)
	e := json.NewEncoder(b)
	if err := e.Encode(Line{Sink: &stats}); err != nil {
		return c.n, err
	}
	for i := range seen {
		if err := e.Encode(Line{Arrival: &seen[i]}); err != nil {
			return c.n, err
		}
	}
	err := b.Flush()
	return c.n, err
}

// countingWriter counts the bytes written to w.
type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
