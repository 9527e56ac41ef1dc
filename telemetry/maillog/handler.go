package maillog

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"quorumta/mail"
)

// logAttrs holds the attributes of a log record as strings.
type logAttrs map[string]string

// reply parses the "reply" attribute. Text without a code is treated as 550 5.7.1.
func (a logAttrs) reply() mail.Reply {
	s := a["reply"]
	code, rest, found := strings.Cut(s, " ")
	if !found || len(code) != 3 || strings.Trim(code, "0123456789") != "" {
		return mail.Reply{Code: 550, Enhanced: "5.7.1", Text: s}
	}
	r := mail.Reply{Code: int(code[0]-'0')*100 + int(code[1]-'0')*10 + int(code[2]-'0'), Text: rest}
	if enhanced, rest, _ := strings.Cut(rest, " "); strings.Count(enhanced, ".") == 2 && strings.Trim(enhanced, "0123456789.") == "" {
		r.Enhanced = enhanced
		r.Text = rest
	}
	return r
}

// queueEventMessages are the log messages that are suppressed because queue events provide the same
// information.
var queueEventMessages = map[string]bool{
	"accepted": true, "delivered": true, "deferred": true, "failed": true, "expired": true, "expanded": true, "returned": true,
	"dropped": true, "sandboxed": true,
}

// rejectionMessages are the log messages that are translated to the Exim or Postfix format.
var rejectionMessages = map[string]bool{"refused": true, "discarded": true, "login refused": true}

// handler is the slog.Handler that converts the node's own log.
type handler struct {
	log *Log
	// fallback handles the records that have no equivalent in the format.
	fallback slog.Handler
}

// Handler returns the handler for the node's own log, and directs all of l's output to put.
func (l *Log) Handler(put WriteFunc, o *slog.HandlerOptions) slog.Handler {
	l.write = put
	plain := *o
	plain.ReplaceAttr = func(groups []string, a slog.Attr) slog.Attr {
		if len(groups) == 0 && a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
			return slog.Attr{} // the line prefix already has the time
		}
		if o.ReplaceAttr != nil {
			return o.ReplaceAttr(groups, a)
		}
		return a
	}
	return handler{log: l, fallback: slog.NewTextHandler(passthroughWriter{l}, &plain)}
}

// Enabled implements slog.Handler.
func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.fallback.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	if !queueEventMessages[r.Message] && !rejectionMessages[r.Message] {
		return h.fallback.Handle(ctx, r)
	}
	f := logAttrs{}
	r.Attrs(func(a slog.Attr) bool {
		f[a.Key] = a.Value.Resolve().String()
		return true
	})
	if queueEventMessages[r.Message] && f["id"] != "" {
		return nil
	}
	lines := h.log.format.rejectionLines(r.Message, f)
	if len(lines) == 0 {
		return h.fallback.Handle(ctx, r)
	}
	h.log.writeLines(r.Time, r.Level, lines)
	return nil
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.log, h.fallback.WithAttrs(attrs)}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.log, h.fallback.WithGroup(name)}
}

// passthroughWriter adds the format's prefix to the lines of slog's TextHandler.
type passthroughWriter struct{ *Log }

// Write implements io.Writer.
func (w passthroughWriter) Write(p []byte) (int, error) {
	level := slog.LevelInfo
	if rest, found := strings.CutPrefix(string(p[:min(len(p), 16)]), "level="); found {
		name, _, _ := strings.Cut(rest, " ")
		_ = level.UnmarshalText([]byte(name))
	}
	w.writeLines(time.Now(), level, []logLine{{ownProgram, mail.Printable(strings.TrimSuffix(string(p), "\n"))}})
	return len(p), nil
}
