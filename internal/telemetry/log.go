package telemetry

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"

	"go.opentelemetry.io/otel/trace"

	"quorumta/mail"
)

// timeFormat is RFC 3339 with milliseconds; times are in UTC.
const timeFormat = "2006-01-02T15:04:05.000Z07:00"

// newLog makes the log, and what writes its lines: those below a warning wait a
// little for others.
func newLog(o Options) (*slog.Logger, *lines, error) {
	var out io.Writer = os.Stderr
	if o.LogTo != nil {
		out = o.LogTo
	}
	to := newLines(mail.Terminal(out)) // lines have what strangers said
	to.journal = o.LogRanked || o.LogTo == nil && toJournal(os.Stderr, os.Getenv)
	if o.LogTo != nil {
		to.complain = func(err error) {
			fmt.Fprintln(os.Stderr, "quorumta: cannot write the log, so log lines are being lost:", err)
		}
	}
	options := &slog.HandlerOptions{Level: o.LogLevel, ReplaceAttr: settled}
	var h slog.Handler
	switch {
	case o.LogHandler != nil:
		h = o.LogHandler(to.Put, options)
	case o.LogFormat == "" || o.LogFormat == "json":
		h = newJSON(to, o.LogLevel)
	case o.LogFormat == "text":
		h = slog.NewTextHandler(to, options)
	default:
		return nil, nil, fmt.Errorf("unknown log format %q: use json or text", o.LogFormat)
	}
	log := slog.New(handler{Handler: h, hurry: to.Hurry, taken: []string{slog.TimeKey, slog.LevelKey, slog.MessageKey, traceKey, spanKey}})
	if o.Node != "" {
		log = log.With("node", o.Node)
	}
	to.tell = func(n int64) {
		log.Warn("log lines were dropped because the log destination was too slow or unavailable", "dropped", n)
	}
	return log, to, nil
}

// The keys of the span that a line is written in.
const traceKey, spanKey = "trace_id", "span_id"

// handler adds the span that a line is written in, has no key occur twice, and has
// warnings and errors written at once: they may be the last words.
type handler struct {
	slog.Handler
	hurry func()
	// taken are the keys that each line has already.
	taken []string
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	r = h.distinct(r)
	if s := trace.SpanContextFromContext(ctx); s.IsValid() {
		r = r.Clone()
		r.AddAttrs(slog.String(traceKey, s.TraceID().String()), slog.String(spanKey, s.SpanID().String()))
	}
	err := h.Handler.Handle(ctx, r)
	if r.Level >= slog.LevelWarn {
		h.hurry()
	}
	return err
}

// distinct gives keys that a line would have twice other names: of two, most
// readers of JSON keep one.
func (h handler) distinct(r slog.Record) slog.Record {
	var own [16]string
	keys, twice := own[:0], false
	r.Attrs(func(a slog.Attr) bool {
		twice = twice || slices.Contains(h.taken, a.Key) || slices.Contains(keys, a.Key)
		keys = append(keys, a.Key)
		return true
	})
	if !twice {
		return r
	}
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	taken := slices.Clone(h.taken)
	r.Attrs(func(a slog.Attr) bool {
		a.Key = free(a.Key, taken)
		taken = append(taken, a.Key)
		out.AddAttrs(a)
		return true
	})
	return out
}

// free is the key, or with a number that makes it another than those taken.
func free(key string, taken []string) string {
	name := key
	for n := 2; slices.Contains(taken, name); n++ {
		name = fmt.Sprintf("%s_%d", key, n)
	}
	return name
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	attrs, taken := slices.Clone(attrs), slices.Clone(h.taken)
	for i := range attrs {
		attrs[i].Key = free(attrs[i].Key, taken)
		taken = append(taken, attrs[i].Key)
	}
	return handler{h.Handler.WithAttrs(attrs), h.hurry, taken}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.hurry, nil}
}
