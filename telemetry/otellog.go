package telemetry

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
)

// otelLogInterval is the minimum time between two of OpenTelemetry's warnings in a running process. With a dead
// collector, every batch fails.
const otelLogInterval = time.Minute

// logOTelDiagnostics routes OpenTelemetry's own errors and warnings, such as failed exports and invalid
// environment variables, to log. All of them are logged until the returned limit is enabled.
func logOTelDiagnostics(log *slog.Logger) *logLimit {
	limit := &logLimit{}
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		if skipped, ok := limit.allow(); ok {
			log.Warn("OpenTelemetry export or configuration error", "error", err, "dropped", skipped)
		}
	}))
	otel.SetLogger(logr.FromSlogHandler(otelLogHandler{log.Handler(), limit}))
	return limit
}

// logLimit allows one line per otelLogInterval once it is enabled. It is safe for concurrent use.
type logLimit struct {
	mu      sync.Mutex
	enabled bool
	next    time.Time
	skipped int
}

// enable starts limiting.
func (l *logLimit) enable() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.enabled = true
}

// allow reports whether a line may be logged now, and how many were skipped since the last one.
func (l *logLimit) allow() (skipped int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Before(l.next) {
		l.skipped++
		return 0, false
	}
	if l.enabled {
		l.next = now.Add(otelLogInterval)
	}
	skipped = l.skipped
	l.skipped = 0
	return skipped, true
}

// otelLogHandler adapts OpenTelemetry's internal logger to our log levels. It logs its warnings at level -1
// (logr's V(1)).
type otelLogHandler struct {
	slog.Handler
	limit *logLimit
}

// mapOTelLevel maps OpenTelemetry's warnings and errors to Warn, and everything else to Debug.
func mapOTelLevel(l slog.Level) slog.Level {
	if l >= -1 {
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

// Enabled implements slog.Handler.
func (h otelLogHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return h.Handler.Enabled(ctx, mapOTelLevel(l))
}

// Handle implements slog.Handler.
func (h otelLogHandler) Handle(ctx context.Context, r slog.Record) error {
	r.Level = mapOTelLevel(r.Level)
	r.Message = "OpenTelemetry: " + r.Message
	if r.Level == slog.LevelWarn {
		if _, ok := h.limit.allow(); !ok {
			return nil
		}
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h otelLogHandler) WithAttrs(a []slog.Attr) slog.Handler {
	return otelLogHandler{h.Handler.WithAttrs(a), h.limit}
}

// WithGroup implements slog.Handler.
func (h otelLogHandler) WithGroup(name string) slog.Handler {
	return otelLogHandler{h.Handler.WithGroup(name), h.limit}
}
