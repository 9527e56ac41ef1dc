package telemetry

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
)

// Gather returns the metrics that /metrics serves, except those of UnlimitedMeter.
func (t *Telemetry) Gather() ([]*dto.MetricFamily, error) { return t.registry.Gather() }

// Handler returns the HTTP handler for the monitoring endpoints:
//
//	/metrics  Prometheus text format, or OpenMetrics with exemplars if the scraper requests it
//	/healthz  200 while the process runs
//	/readyz   200 if ready returns nil, otherwise 503 with the reason
//
// ready is called for every request to /readyz and must be safe for concurrent use.
func (t *Telemetry) Handler(ready func() error) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", withStableBounds(promhttp.HandlerFor(prometheus.Gatherers{t.registry, t.unlimitedRegistry}, promhttp.HandlerOpts{
		// One metric that cannot be collected must not hide the others.
		ErrorHandling:       promhttp.ContinueOnError,
		MaxRequestsInFlight: 4,
		Timeout:             10 * time.Second,
		EnableOpenMetrics:   true,
	})))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		writePlainText(w, http.StatusOK, "ok")
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		check := ready
		if t.fallbackReady != nil && r.URL.Query().Has("fallback") {
			check = t.fallbackReady
			if t.onFallbackCheck != nil {
				t.onFallbackCheck(r.URL.Query().Get("fallback"))
			}
		}
		probeHandler(check, "ready")(w, r)
	})
	if t.caughtUp != nil {
		mux.Handle("GET /caughtupz", probeHandler(t.caughtUp, "caught up"))
	}
	if t.vrrpRank != nil {
		mux.HandleFunc("GET /vrrp-rank", t.serveRankBit)
	}
	return mux
}

// serveRankBit responds with 200 if the requested bit of the node's rank is set, and otherwise with 404. keepalived's
// scripts can only succeed or fail, so it reads the rank one bit at a time.
func (t *Telemetry) serveRankBit(w http.ResponseWriter, r *http.Request) {
	bit, err := strconv.ParseUint(r.URL.Query().Get("bit"), 10, 8)
	switch {
	case err != nil:
		writePlainText(w, http.StatusBadRequest, "the parameter bit must be a number")
	case (t.vrrpRank()>>bit)&1 == 1:
		writePlainText(w, http.StatusOK, "1")
	default:
		writePlainText(w, http.StatusNotFound, "0")
	}
}

// SetVRRPRank adds the endpoint /vrrp-rank, from which keepalived derives a priority that no other node has. It must be
// called before Handler and Serve.
func (t *Telemetry) SetVRRPRank(rank func() int) { t.vrrpRank = rank }

// SetCaughtUp adds the endpoint /caughtupz, which is like /readyz for another condition. It must be called before
// Handler and Serve.
func (t *Telemetry) SetCaughtUp(check func() error) { t.caughtUp = check }

// SetFallbackReady sets the condition of /readyz?fallback. It must be called before Handler and Serve.
func (t *Telemetry) SetFallbackReady(check func() error) { t.fallbackReady = check }

// OnFallbackCheck registers a function that receives the value of the parameter in each request for /readyz?fallback.
// It must be called before Handler and Serve.
func (t *Telemetry) OnFallbackCheck(record func(value string)) { t.onFallbackCheck = record }

// probeHandler returns a handler that responds with 200 and success if check returns nil, and otherwise with 503.
func probeHandler(check func() error, success string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if err := check(); err != nil {
			writePlainText(w, http.StatusServiceUnavailable, err.Error())
			return
		}
		writePlainText(w, http.StatusOK, success)
	}
}

// writePlainText writes an uncacheable plain-text response.
func writePlainText(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	fmt.Fprintln(w, text)
}

// Serve serves Handler on l until ctx is canceled, and then closes l.
func (t *Telemetry) Serve(ctx context.Context, l net.Listener, ready func() error) error {
	s := &http.Server{
		Handler:           t.Handler(ready),
		ReadHeaderTimeout: 5 * time.Second,
		WriteTimeout:      30 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    16 << 10,
	}
	closed := make(chan error, 1)
	stop := context.AfterFunc(ctx, func() {
		shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		closed <- s.Shutdown(shutdownCtx)
	})
	err := s.Serve(l)
	if stop() || !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("cannot serve metrics: %w", err)
	}
	return <-closed
}
