package index

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/feed"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

var messages = flag.Int("messages", 100_000, "how many messages BenchmarkFind has in the index")

// fill indexes count delivered messages, one per millisecond.
func fill(b *testing.B, s *shard, count int) {
	at := time.Now().Add(-time.Duration(count) * time.Millisecond)
	accepted := &event.Accepted{Client: event.Client{IP: "192.0.2.1", Helo: "app1.shop.example", Login: "shop"},
		Envelope: mail.Envelope{From: mail.Address{Local: "billing", Domain: "shop.example"}, Recipients: make([]mail.Recipient, 1)}}
	sent := &event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Number: 1, IP: "192.0.2.7", Reply: mail.Reply{Code: 250, Enhanced: "2.0.0"}}}
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := range count {
		at = at.Add(time.Millisecond)
		id := mail.NewMessageID(at, 1, [5]byte{byte(n >> 16), byte(n >> 8), byte(n)})
		accepted.ID, accepted.Subject, accepted.HeaderID = id, fmt.Sprint("Invoice ", n), fmt.Sprintf("<inv-%d@shop.example>", n)
		accepted.Envelope.Recipients[0].Address = mail.Address{Local: fmt.Sprint("customer", n/3), Domain: fmt.Sprintf("d%d.example", n%5000)}
		sent.Attempt.Host, sent.Attempt.Reply.Text = fmt.Sprintf("mx.d%d.example", n%5000), fmt.Sprintf("Ok: queued as 4X%xyZ", n)
		for _, e := range []event.Event{accepted, sent} {
			if err := s.indexRecords([]state.Record{{ID: id, At: at, Event: e}}, nil); err != nil {
				b.Fatal(err)
			}
		}
	}
}

// BenchmarkFind searches for rare values among many messages.
func BenchmarkFind(b *testing.B) {
	rows := &state.MemoryRows{}
	id := mail.NewMessageID(time.Now(), 1, [5]byte{})
	state.Apply(rows, rows, 1, 1, event.Entry{Term: 1, Groups: []event.Group{{ID: id, At: time.Now(), Events: []event.Event{
		&event.Accepted{ID: id, Size: 1, Content: []byte("x"), Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 1)}},
	}}}})
	x := New(Options{Dir: b.TempDir(), FS: vfs.Default, Log: slog.New(slog.DiscardHandler),
		View: func(_ uint16, f func(state.Reader)) error { f(rows); return nil }})
	x.Follow(1, &feed.Feed[state.Record]{})
	ctx, cancel := context.WithCancel(b.Context())
	ended := make(chan struct{})
	go func() { x.Run(ctx); close(ended) }()
	defer func() { cancel(); <-ended }()
	find := func(typed string) (found int, err error) {
		q, err := syntax.Parse(typed, time.Now())
		if err != nil {
			return 0, err
		}
		w, err := x.Find(1, Clauses(q), 1, time.Time{}, "~")
		for err == nil {
			if id, err = w.Next(); id == "" {
				break
			}
			found++
		}
		return found, err
	}
	for {
		if _, err := find("nobody@x.example"); err == nil {
			break
		}
		time.Sleep(time.Millisecond)
	}
	start := time.Now()
	fill(b, x.shard(1), *messages)
	b.Logf("%d messages in %v", *messages, time.Since(start))
	for _, typed := range []string{"customer77@d231.example", "<inv-777@shop.example>", "4X309yZ", `subject:"invoice 777"`, "to:d77.example subject:77"} {
		b.Run(typed, func(b *testing.B) {
			for range b.N {
				if n, err := find(typed); err != nil || n == 0 {
					b.Fatalf("find() = %d, %v, want some matches", n, err)
				}
			}
		})
	}
}
