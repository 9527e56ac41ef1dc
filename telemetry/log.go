package telemetry

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"

	"go.opentelemetry.io/otel/trace"
)

// timeFormat is RFC 3339 with milliseconds; times are in UTC.
const timeFormat = "2006-01-02T15:04:05.000Z07:00"

// newLog returns the logger and its line writer. Lines below Warn are batched briefly.
func newLog(o Options) (*slog.Logger, *lineWriter, error) {
	var out io.Writer = os.Stderr
	if o.LogTo != nil {
		out = o.LogTo
	}
	writer := newLineWriter(out)
	writer.journal = o.LogPriorityPrefix || (o.LogTo == nil && isJournalStream(os.Stderr, os.Getenv))
	if o.LogTo != nil {
		writer.onError = func(err error) {
			fmt.Fprintln(os.Stderr, "quorumta: cannot write the log, so log lines are being lost:", err)
		}
	}
	options := &slog.HandlerOptions{Level: o.LogLevel, ReplaceAttr: normalizeAttr}
	var h slog.Handler
	switch {
	case o.LogHandler != nil:
		h = o.LogHandler(writer.WriteLevel, options)
	case o.LogFormat == "" || o.LogFormat == "json":
		h = newJSONHandler(writer, o.LogLevel)
	case o.LogFormat == "text":
		h = slog.NewTextHandler(writer, options)
	default:
		return nil, nil, fmt.Errorf("unknown log format %q: use json or text", o.LogFormat)
	}
	log := slog.New(handler{Handler: h, startFlush: writer.StartFlush, usedKeys: []string{slog.TimeKey, slog.LevelKey, slog.MessageKey, traceKey, spanKey}})
	if o.Node != "" {
		log = log.With("node", o.Node)
	}
	writer.onDropped = func(n int64) {
		log.Warn("log lines were dropped because the log destination was too slow or unavailable", "dropped", n)
	}
	return log, writer, nil
}

// The log keys for the current trace and span.
const traceKey, spanKey = "trace_id", "span_id"

// handler adds the current span's IDs to each record and renames duplicate keys. It writes warnings and errors
// without delay, because the process may be about to exit.
type handler struct {
	slog.Handler
	startFlush func()
	// usedKeys lists the keys that every line already has.
	usedKeys []string
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	r = h.renameDuplicateKeys(r)
	if s := trace.SpanContextFromContext(ctx); s.IsValid() {
		r = r.Clone()
		r.AddAttrs(slog.String(traceKey, s.TraceID().String()), slog.String(spanKey, s.SpanID().String()))
	}
	err := h.Handler.Handle(ctx, r)
	if r.Level >= slog.LevelWarn {
		h.startFlush()
	}
	return err
}

// renameDuplicateKeys returns r with unique keys, because most JSON parsers keep only one of two equal keys.
func (h handler) renameDuplicateKeys(r slog.Record) slog.Record {
	var keyBuffer [16]string
	keys := keyBuffer[:0]
	duplicate := false
	r.Attrs(func(a slog.Attr) bool {
		duplicate = duplicate || slices.Contains(h.usedKeys, a.Key) || slices.Contains(keys, a.Key)
		keys = append(keys, a.Key)
		return true
	})
	if !duplicate {
		return r
	}
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	used := slices.Clone(h.usedKeys)
	r.Attrs(func(a slog.Attr) bool {
		a.Key = uniqueKey(a.Key, used)
		used = append(used, a.Key)
		out.AddAttrs(a)
		return true
	})
	return out
}

// uniqueKey returns key, with a numeric suffix if it is already in taken.
func uniqueKey(key string, used []string) string {
	name := key
	for n := 2; slices.Contains(used, name); n++ {
		name = fmt.Sprintf("%s_%d", key, n)
	}
	return name
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	attrs = slices.Clone(attrs)
	used := slices.Clone(h.usedKeys)
	for i := range attrs {
		attrs[i].Key = uniqueKey(attrs[i].Key, used)
		used = append(used, attrs[i].Key)
	}
	return handler{h.Handler.WithAttrs(attrs), h.startFlush, used}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.startFlush, nil}
}
