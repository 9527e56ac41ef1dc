package telemetry

import (
	"context"
	"log/slog"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
)

// complain sends OpenTelemetry's own complaints to the log: what cannot be sent, and
// what of the environment is not understood.
func complain(log *slog.Logger) {
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		log.Warn("OpenTelemetry export or configuration error", "error", err)
	}))
	otel.SetLogger(logr.FromSlogHandler(complaints{log.Handler()}))
}

// complaints are what OpenTelemetry's own logger says, at levels that mean to an
// operator what they mean to it: its warnings are of level -1 (logr's V(1)).
type complaints struct{ slog.Handler }

func heard(l slog.Level) slog.Level {
	if l >= -1 {
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

// Enabled implements slog.Handler.
func (c complaints) Enabled(ctx context.Context, l slog.Level) bool {
	return c.Handler.Enabled(ctx, heard(l))
}

// Handle implements slog.Handler.
func (c complaints) Handle(ctx context.Context, r slog.Record) error {
	r.Level, r.Message = heard(r.Level), "OpenTelemetry: "+r.Message
	return c.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (c complaints) WithAttrs(a []slog.Attr) slog.Handler { return complaints{c.Handler.WithAttrs(a)} }

// WithGroup implements slog.Handler.
func (c complaints) WithGroup(name string) slog.Handler { return complaints{c.Handler.WithGroup(name)} }
