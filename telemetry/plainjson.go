package telemetry

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"sync"
)

// fastJSONHandler is a fast path for the lines that every message causes, which contain only integers, booleans and
// strings that need no escaping. Its output is identical to that of slog's JSON handler with normalizeAttr, in
// a third of the time. Other lines go to that handler.
type fastJSONHandler struct {
	slog.Handler
	out io.Writer
	// encodedAttrs holds the encoded attributes that every line has.
	encodedAttrs []byte
	buffers      *sync.Pool // of *[1024]byte
}

// newJSONHandler returns the handler for the JSON log format.
func newJSONHandler(to io.Writer, level slog.Leveler) slog.Handler {
	return fastJSONHandler{
		Handler: slog.NewJSONHandler(to, &slog.HandlerOptions{Level: level, ReplaceAttr: normalizeAttr}),
		out:     to, buffers: &sync.Pool{New: func() any { return new([1024]byte) }},
	}
}

// Handle implements slog.Handler. It encodes a record itself if appendPlain supports all of its values, and otherwise
// leaves it to the wrapped handler.
func (h fastJSONHandler) Handle(ctx context.Context, r slog.Record) error {
	buffer := h.buffers.Get().(*[1024]byte)
	defer h.buffers.Put(buffer)
	line := r.Time.UTC().AppendFormat(append(buffer[:0], `{"time":"`...), timeFormat)
	line = append(append(append(line, `","level":"`...), r.Level.String()...), '"')
	line, plain := appendPlain(line, slog.String(slog.MessageKey, r.Message))
	line = append(line, h.encodedAttrs...)
	r.Attrs(func(a slog.Attr) bool {
		if plain {
			line, plain = appendPlain(line, a)
		}
		return plain
	})
	if !plain || r.Time.IsZero() {
		return h.Handler.Handle(ctx, r)
	}
	_, err := h.out.Write(append(line, "}\n"...))
	return err
}

// WithAttrs implements slog.Handler.
func (h fastJSONHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.Handler = h.Handler.WithAttrs(attrs)
	h.encodedAttrs = slices.Clip(h.encodedAttrs)
	for _, a := range attrs {
		var plain bool
		h.encodedAttrs, plain = appendPlain(h.encodedAttrs, a)
		if !plain {
			return h.Handler
		}
	}
	return h
}

// appendPlain appends an attribute as JSON, and returns false if the fast path cannot encode it.
func appendPlain(line []byte, a slog.Attr) ([]byte, bool) {
	if needsEscape(a.Key) {
		return line, false
	}
	line = append(append(append(line, `,"`...), a.Key...), `":`...)
	kind := a.Value.Kind()
	// keyType is 0 for keys with string values.
	wanted := keyType(a.Key)
	switch {
	case wanted == 0 && kind == slog.KindString && !needsEscape(a.Value.String()):
		return append(append(append(line, '"'), a.Value.String()...), '"'), true
	case wanted == keyTypeNumber && kind == slog.KindInt64:
		return strconv.AppendInt(line, a.Value.Int64(), 10), true
	case wanted == keyTypeNumber && kind == slog.KindUint64:
		return strconv.AppendUint(line, a.Value.Uint64(), 10), true
	case wanted == keyTypeBoolean && kind == slog.KindBool:
		return strconv.AppendBool(line, a.Value.Bool()), true
	}
	return line, false
}

// needsEscape reports whether text contains a quote, a backslash or a byte that is not printable ASCII.
func needsEscape(text string) bool {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			return true
		}
	}
	return false
}
