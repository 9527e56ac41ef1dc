package telemetry

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"regexp"
	"strings"
)

// integerBoundPattern matches the le label of a bucket whose bound is a whole number, in OpenMetrics notation.
var integerBoundPattern = regexp.MustCompile(`([{,]le="\d+)\.0"`)

// withStableBounds wraps the handler of /metrics so that a bucket has the same le label in every format.
// OpenMetrics, which exemplars require, writes le="5.0" where the text format has le="5". Prometheus 2 requests
// it by default and compares labels as strings, so queries that name a bucket would find nothing.
func withStableBounds(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Accept"), "application/openmetrics-text") {
			next.ServeHTTP(w, r)
			return
		}
		plain := r.Clone(r.Context())
		plain.Header.Del("Accept-Encoding")
		page := &bufferedResponse{ResponseWriter: w, status: http.StatusOK}
		next.ServeHTTP(page, plain)
		body := page.body.Bytes()
		if strings.HasPrefix(w.Header().Get("Content-Type"), "application/openmetrics-text") { // not protobuf
			body = integerBoundPattern.ReplaceAll(body, []byte(`$1"`))
		}
		if !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			w.WriteHeader(page.status)
			_, _ = w.Write(body) // fails only if the scraper has disconnected
			return
		}
		w.Header().Set("Content-Encoding", "gzip")
		w.WriteHeader(page.status)
		compressed := gzip.NewWriter(w)
		_, _ = compressed.Write(body)
		_ = compressed.Close()
	})
}

// bufferedResponse holds back the status and body of a response.
type bufferedResponse struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
}

// WriteHeader implements http.ResponseWriter.
func (b *bufferedResponse) WriteHeader(status int) { b.status = status }

// Write implements http.ResponseWriter.
func (b *bufferedResponse) Write(p []byte) (int, error) { return b.body.Write(p) }
