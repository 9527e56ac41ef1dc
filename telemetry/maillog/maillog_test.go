package maillog

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

func parsed(t *testing.T, text string) mail.Address {
	t.Helper()
	a, err := mail.ParseAddress(text)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// TestMissedEventsAreLoadedFromHistory covers alias expansions that the log missed because of a leader change,
// an overflow or the log level.
func TestMissedEventsAreLoadedFromHistory(t *testing.T) {
	start := time.UnixMilli(1.8e12)
	id := mail.NewMessageID(start, 1, [5]byte{1})
	record := func(seconds time.Duration, term uint64, e event.Event) state.Record {
		return state.Record{ID: id, At: start.Add(seconds * time.Second), Term: term, Event: e}
	}
	to := func(text string) []mail.Recipient { return []mail.Recipient{{Address: parsed(t, text)}} }
	accepted := &event.Accepted{ID: id, Envelope: mail.Envelope{From: parsed(t, "ann@corp.example"), Recipients: to("staff@corp.example")}}
	expanded := &event.Expanded{Children: []event.Child{{Recipient: to("bob@corp.example")[0]}}}
	delivered := &event.Delivered{Recipients: []uint32{1}}
	level := new(slog.LevelVar)
	for name, c := range map[string]struct {
		term   uint64 // the term of the last leader
		unsaid func(*Log)
	}{
		"another node led": {3, func(*Log) {}},
		"too much came":    {1, func(l *Log) { l.Add(make([]state.Record, maxQueuedRecords+1), nil) }},
		"the log was less": {1, func(l *Log) {
			level.Set(slog.LevelWarn)
			l.Add([]state.Record{record(1, 1, expanded)}, nil)
			level.Set(slog.LevelInfo)
		}},
	} {
		history := []state.Record{record(0, 1, accepted), record(1, c.term, expanded), record(2, c.term, delivered)}
		l := New(Options{
			Format: Exim, Host: "mx1.corp.example", Level: level, OnDropped: func(int64) {}, History: func(mail.MessageID) []state.Record { return history },
		})
		var b strings.Builder
		l.Handler(func(_ slog.Level, line []byte) { b.Write(line) }, &slog.HandlerOptions{})
		l.Add(history[:1], nil)
		c.unsaid(l)
		l.Add(history[2:], nil)
		l.writeQueued()
		if !strings.Contains(b.String(), " => bob@corp.example <staff@corp.example>") {
			t.Errorf("%s: the log lacks the delivery to the expanded address:\n%s", name, b.String())
		}
	}
}

// TestHostNameCannotForgeIPAddress exists because the owner of an address controls its reverse DNS name.
func TestHostNameCannotForgeIPAddress(t *testing.T) {
	at := time.UnixMilli(1.8e12)
	accepted := &event.Accepted{
		ID: mail.NewMessageID(at, 1, [5]byte{}), Client: event.Client{IP: "203.0.113.9", Name: "mx[192.0.2.1].far.example", Protocol: "ESMTP"},
	}
	for _, format := range []string{Exim, Postfix} {
		l := New(Options{Format: format, Host: "mx1.corp.example", Level: slog.LevelInfo})
		var b strings.Builder
		l.Handler(func(_ slog.Level, line []byte) { b.Write(line) }, &slog.HandlerOptions{})
		l.Add([]state.Record{{ID: accepted.ID, At: at, Event: accepted}}, nil)
		l.writeQueued()
		if strings.Contains(b.String(), "[192.0.2.1]") || !strings.Contains(b.String(), "[203.0.113.9]") {
			t.Errorf("%s: want only the real address in square brackets:\n%s", format, b.String())
		}
	}
}
