package telemetry

import (
	"context"
	"log/slog"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
)

// logOTelDiagnostics routes OpenTelemetry's own errors and warnings, such as failed exports and invalid
// environment variables, to log.
func logOTelDiagnostics(log *slog.Logger) {
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		log.Warn("OpenTelemetry export or configuration error", "error", err)
	}))
	otel.SetLogger(logr.FromSlogHandler(otelLogHandler{log.Handler()}))
}

// otelLogHandler adapts OpenTelemetry's internal logger to our log levels. It logs its warnings at level -1
// (logr's V(1)).
type otelLogHandler struct{ slog.Handler }

// mapOTelLevel maps OpenTelemetry's warnings and errors to Warn, and everything else to Debug.
func mapOTelLevel(l slog.Level) slog.Level {
	if l >= -1 {
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

// Enabled implements slog.Handler.
func (c otelLogHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return c.Handler.Enabled(ctx, mapOTelLevel(l))
}

// Handle implements slog.Handler.
func (c otelLogHandler) Handle(ctx context.Context, r slog.Record) error {
	r.Level, r.Message = mapOTelLevel(r.Level), "OpenTelemetry: "+r.Message
	return c.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (c otelLogHandler) WithAttrs(a []slog.Attr) slog.Handler {
	return otelLogHandler{c.Handler.WithAttrs(a)}
}

// WithGroup implements slog.Handler.
func (c otelLogHandler) WithGroup(name string) slog.Handler {
	return otelLogHandler{c.Handler.WithGroup(name)}
}
