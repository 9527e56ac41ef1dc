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
	"quorumta/queue/state"
)

// The formats.
const (
	Exim    = "exim"
	Postfix = "postfix"
)

// most is how many records may wait to be written. What comes then is dropped and counted.
const most = 32768

// Options says what is written. All fields are needed.
type Options struct {
	// Format is Exim or Postfix.
	Format string
	// Host is the node's name, as lines of Postfix have it.
	Host string
	// Bare: the lines go to syslog, which puts time and host before them.
	Bare bool
	// Level is the lowest that is written; what happens to mail is of level Info.
	Level slog.Leveler
	// Past is the history of a message.
	Past func(mail.MessageID) []state.Record
	// Lost hears how many events will not be written, since more came than could be.
	Lost func(int64)
}

// Put takes one line, which ends with its line end. It never waits.
type Put func(level slog.Level, line []byte)

// Log writes lines. Tell and its Handler may be used from many goroutines.
type Log struct {
	o     Options
	words words
	put   Put
	// letters belong to Run.
	letters letters

	mu      sync.Mutex
	waiting []happened
	records int
	bell    chan struct{}
}

// happened is what the queue tells at once. One without records stands for some that were not
// taken: what is remembered of messages is not all that has happened to them from there on.
type happened struct {
	records []state.Record
	ended   []mail.MessageID
}

// said is a line without its beginning: which program of the format says what.
type said struct{ program, text string }

// words are those of a format.
type words interface {
	// record says what has happened to a message; after is what the message is with that.
	record(after *letter, r state.Record) []said
	// ended says that all is over.
	ended(id mail.MessageID) said
	// refused says what a client was refused, or nothing where the format has no words for it.
	refused(what string, f facts) []said
	// head begins a line.
	head(at time.Time, host, program string, bare bool) string
}

// New makes a log. It writes nothing before Handler was called.
func New(o Options) *Log {
	l := &Log{o: o, words: eximWords{}, bell: make(chan struct{}, 1), letters: letters{past: o.Past}}
	if o.Format == Postfix {
		l.words = postfixWords{uids: map[string]string{}}
	}
	return l
}

// Add takes what has happened to messages, in order, with those that have ended. It never waits.
func (l *Log) Add(records []state.Record, ended []mail.MessageID) {
	if l.o.Level.Level() > slog.LevelInfo {
		l.miss()
		return
	}
	if !l.take(happened{records, slices.Clone(ended)}) {
		l.o.Lost(int64(len(records)))
		return
	}
	select {
	case l.bell <- struct{}{}:
	default:
	}
}

// take reports whether there is room.
func (l *Log) take(h happened) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.records+len(h.records) > most {
		l.missLocked()
		return false
	}
	l.records += len(h.records)
	l.waiting = append(l.waiting, h)
	return true
}

// miss notes that records were not taken.
func (l *Log) miss() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.missLocked()
}

func (l *Log) missLocked() {
	if n := len(l.waiting); n == 0 || len(l.waiting[n-1].records) > 0 {
		l.waiting = append(l.waiting, happened{})
	}
}

// Run writes what is told until the context ends, and then what still waits.
func (l *Log) Run(ctx context.Context) error {
	for {
		select {
		case <-l.bell:
			l.write()
		case <-ctx.Done():
			l.write()
			return nil
		}
	}
}

func (l *Log) write() {
	l.mu.Lock()
	all := l.waiting
	l.waiting, l.records = nil, 0
	l.mu.Unlock()
	for _, h := range all {
		if len(h.records) == 0 {
			l.letters = letters{past: l.o.Past}
		}
		for _, r := range h.records {
			if r.ID == "" {
				continue
			}
			l.writeLines(r.At, slog.LevelInfo, l.words.record(l.letters.of(r), r))
		}
		for _, id := range h.ended {
			l.writeLines(h.records[len(h.records)-1].At, slog.LevelInfo, []said{l.words.ended(id)})
			l.letters.forget(id)
		}
	}
}

// writeLines writes lines. Nothing in them ends a line but their end.
func (l *Log) writeLines(at time.Time, level slog.Level, lines []said) {
	for _, s := range lines {
		if s.text != "" {
			l.put(level, []byte(l.words.head(at.Local(), l.o.Host, s.program, l.o.Bare)+s.text+"\n"))
		}
	}
}

// own is the program that says what a format has no words for.
const own = "quorumta"

// pid is who speaks, as syslog has it: "postfix/smtp[4711]: ".
func pid(program string) string { return fmt.Sprintf("%s[%d]: ", program, os.Getpid()) }

// separators are what a word must not have: they would begin another one, or end a bracket.
const separators = " <>(),;\"\\"

// word is a word that strangers have chosen.
func word(s string) string {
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

// host is the name of one, which its owner has chosen. Brackets are for its address.
func host(name string) string { return brackets.Replace(word(name)) }

var brackets = strings.NewReplacer("[", `\x5b`, "]", `\x5d`)

// longest is how much of a reply a line has, in bytes.
const longest = 500

// text is what strangers have written, on one line. What a tool takes for an event wherever it
// stands is written in another way.
func text(s string) string {
	s = mail.Printable(s)
	if len(s) > longest {
		s = strings.ToValidUTF8(s[:longest], "") + "…"
	}
	return misleading.Replace(s)
}

// misleading are the words by which exigrep and pflogsumm know events.
var misleading = strings.NewReplacer("Completed", "completed", "SMTP data timeout", "SMTP data time-out", "forwarded as ", "Forwarded as ")
