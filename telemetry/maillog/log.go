package maillog

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// The supported log formats.
const (
	Exim    = "exim"
	Postfix = "postfix"
)

// maxQueuedRecords limits the records waiting to be written. Further records are dropped and counted.
const maxQueuedRecords = 32768

// Options configures a Log. All fields are required.
type Options struct {
	// Format is Exim or Postfix.
	Format string
	// Host is the host name in Postfix lines.
	Host string
	// OmitPrefix is true if lines go to syslog, which adds the time and host itself.
	OmitPrefix bool
	// Level is the minimum level to log. Queue events have level Info.
	Level slog.Leveler
	// History returns the history of a message.
	History func(mail.MessageID) []state.Record
	// OnDropped is called with the number of events dropped because the buffer was full.
	OnDropped func(int64)
}

// WriteFunc receives one line, including its newline. It must not block.
type WriteFunc func(level slog.Level, line []byte)

// Log writes a mail log. Add and the handler are safe for concurrent use.
type Log struct {
	o      Options
	format logFormat
	write  WriteFunc
	// cache belongs to Run.
	cache messageCache

	mu      sync.Mutex
	waiting []eventBatch
	records int
	wake    chan struct{}
}

// eventBatch holds the arguments of one Add call. A batch without records marks a gap, after which the cached
// message state is unreliable.
type eventBatch struct {
	records   []state.Record
	completed []mail.MessageID
}

// logLine is the text of a line without its prefix, and the program that it is attributed to.
type logLine struct{ program, text string }

// logFormat produces the lines of one log format.
type logFormat interface {
	// eventLines returns the lines for a queue event. after is the message's state with the event applied.
	eventLines(after *messageState, r state.Record) []logLine
	// completedLine returns the line for a message that has left the queue.
	completedLine(id mail.MessageID) logLine
	// rejectionLines returns the lines for a rejection, or none if the format has no equivalent.
	rejectionLines(message string, f logAttrs) []logLine
	// linePrefix returns the start of a line.
	linePrefix(at time.Time, host, program string, omitPrefix bool) string
}

// New returns a Log. Handler must be called before the Log can write.
func New(o Options) *Log {
	l := &Log{o: o, format: eximFormat{}, wake: make(chan struct{}, 1), cache: messageCache{history: o.History}}
	if o.Format == Postfix {
		l.format = postfixFormat{uids: map[string]string{}}
	}
	return l
}

// Add queues events, in order, and the IDs of the messages that they complete. It never blocks.
func (l *Log) Add(records []state.Record, completed []mail.MessageID) {
	if l.o.Level.Level() > slog.LevelInfo {
		l.markGap()
		return
	}
	if !l.enqueue(eventBatch{records, slices.Clone(completed)}) {
		l.o.OnDropped(int64(len(records)))
		return
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// enqueue buffers a batch. If the buffer is full, it marks a gap and returns false.
func (l *Log) enqueue(batch eventBatch) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.records+len(batch.records) > maxQueuedRecords {
		l.markGapLocked()
		return false
	}
	l.records += len(batch.records)
	l.waiting = append(l.waiting, batch)
	return true
}

// markGap records that events were skipped, which invalidates the message cache.
func (l *Log) markGap() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.markGapLocked()
}

// markGapLocked is markGap for callers that hold l.mu.
func (l *Log) markGapLocked() {
	if n := len(l.waiting); n == 0 || len(l.waiting[n-1].records) > 0 {
		l.waiting = append(l.waiting, eventBatch{})
	}
}

// Run writes queued events until ctx is canceled, and then writes those that remain.
func (l *Log) Run(ctx context.Context) error {
	for {
		select {
		case <-l.wake:
			l.writeQueued()
		case <-ctx.Done():
			l.writeQueued()
			return nil
		}
	}
}

// writeQueued formats and writes all buffered events.
func (l *Log) writeQueued() {
	l.mu.Lock()
	all := l.waiting
	l.waiting = nil
	l.records = 0
	l.mu.Unlock()
	for _, h := range all {
		if len(h.records) == 0 {
			l.cache = messageCache{history: l.o.History}
		}
		for _, r := range h.records {
			if r.ID == "" {
				continue
			}
			l.writeLines(r.At, slog.LevelInfo, l.format.eventLines(l.cache.stateAfter(r), r))
		}
		for _, id := range h.completed {
			l.writeLines(h.records[len(h.records)-1].At, slog.LevelInfo, []logLine{l.format.completedLine(id)})
			l.cache.evict(id)
		}
	}
}

// writeLines writes each non-empty line with its prefix. The texts must not contain newlines.
func (l *Log) writeLines(at time.Time, level slog.Level, lines []logLine) {
	for _, s := range lines {
		if s.text != "" {
			l.write(level, []byte(l.format.linePrefix(at.Local(), l.o.Host, s.program, l.o.OmitPrefix)+s.text+"\n"))
		}
	}
}

// describeReply returns the reply of an attempt, followed by our remark on it in brackets.
func describeReply(a *event.Attempt) string {
	reply, remark := a.Quote()
	if remark == "" {
		return reply.Describe()
	}
	return reply.Describe() + " [" + ownProgram + ": " + remark + "]"
}

// ownProgram is the program name on lines that have no equivalent in the format.
const ownProgram = "quorumta"

// syslogTag returns a tag with this process's ID, such as "postfix/smtp[4711]: ".
func syslogTag(program string) string { return fmt.Sprintf("%s[%d]: ", program, os.Getpid()) }

// separators are the characters that would end a field or a bracketed value.
const separators = " <>(),;\"\\"

// escapeWord escapes untrusted input so that it forms a single field.
func escapeWord(s string) string {
	plain := true
	for i := 0; i < len(s) && plain; i++ {
		plain = s[i] > ' ' && s[i] < 0x7f && strings.IndexByte(separators, s[i]) < 0
	}
	if plain {
		return s
	}
	var b strings.Builder
	for _, r := range mail.Printable(s) {
		if strings.ContainsRune(separators, r) {
			fmt.Fprintf(&b, `\x%02x`, r)
			continue
		}
		b.WriteRune(r)
	}
	return b.String()
}

// escapeHost is like escapeWord for a host name. It also escapes square brackets, which enclose IP addresses.
func escapeHost(name string) string { return bracketEscaper.Replace(escapeWord(name)) }

var bracketEscaper = strings.NewReplacer("[", `\x5b`, "]", `\x5d`)

// maxTextLength is the number of bytes at which free text, such as a reply, is truncated.
const maxTextLength = 500

// escapeText makes untrusted text printable on one line, truncates it, and alters phrases that log analyzers
// would mistake for events.
func escapeText(s string) string {
	s = mail.Printable(s)
	if len(s) > maxTextLength {
		s = strings.ToValidUTF8(s[:maxTextLength], "") + "…"
	}
	return misleadingPhraseEscaper.Replace(s)
}

// misleadingPhraseEscaper alters the phrases by which exigrep and pflogsumm recognize events.
var misleadingPhraseEscaper = strings.NewReplacer("Completed", "completed", "SMTP data timeout", "SMTP data time-out", "forwarded as ", "Forwarded as ")
