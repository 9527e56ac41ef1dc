package sendapi

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// A failure to read events is logged once, and so is the recovery.
func TestReadFailureIsLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	var err error
	f := &follower{
		server: &Server{o: Options{Log: slog.New(slog.NewTextHandler(&log, nil))}}, application: "shop", name: "orders",
		readEvents: func(context.Context, string, map[uint16]state.ApplicationCursor, time.Time, int) ([]query.ApplicationEvent, error) {
			return nil, err
		},
	}
	for _, err = range []error{errors.New("no shard answers"), errors.New("no shard answers"), nil, nil} {
		if f.read(t.Context()) {
			t.Error("read() = true, want false")
		}
	}
	if lines := strings.Split(strings.TrimSpace(log.String()), "\n"); len(lines) != 2 || !strings.Contains(lines[0], "no shard answers") ||
		!strings.Contains(lines[0], "webhook=orders") || !strings.Contains(lines[1], "can be read again") {
		t.Errorf("log = %s, want one failure and one recovery", log.String())
	}
}

// newQueue starts a queue on a single in-memory node.
func newQueue(t *testing.T) *queue.Queue { return newQueueWith(t, queue.Options{}) }

// newQueueWith is like newQueue, with further options.
func newQueueWith(t *testing.T, o queue.Options) *queue.Queue {
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	node, err := cluster.Open(cluster.Options{Name: "n1", Shards: 1, Dir: "data", FS: vfs.NewMem(), Log: log})
	if err != nil {
		t.Fatal(err)
	}
	o.Log, o.SpoolDir = log, t.TempDir()
	q := queue.New(node, o)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 2)
	go func() { ended <- node.Run(ctx) }()
	go func() { ended <- q.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-ended
		<-ended
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
	return q
}

// send submits a message for an application, retrying until the queue accepts it.
func send(t *testing.T, q *queue.Queue, application string) {
	t.Helper()
	for until := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		u, err := q.Begin(t.Context(), nil, nil, func(id mail.MessageID) []byte { return []byte("Message-ID: <" + id + "@x.example>\r\n\r\n") })
		if err == nil {
			_, err = u.Commit(intake.Submission{
				Envelope:    mail.Envelope{Recipients: []mail.Recipient{{Address: mail.Address{Local: "b", Domain: "y.example"}}}},
				Application: event.Application{Name: application},
			})
		}
		if err == nil {
			return
		}
		if time.Now().After(until) {
			t.Fatal(err)
		}
	}
}

// A new webhook starts with the next event, without scanning earlier ones.
func TestNewWebhookSkipsEarlierEvents(t *testing.T) {
	q := newQueue(t)
	s, err := New(Options{Queue: q, Log: slog.New(slog.NewTextHandler(t.Output(), nil)), Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		send(t, q, "shop")
	}
	ctx := context.WithValue(t.Context(), callerKey{}, caller{application: "shop"})
	if _, err := s.setWebhook(ctx, &WebhookSet{Name: "orders", URL: "https://shop.example/"}); err != nil {
		t.Fatal(err)
	}
	reads := func() int {
		at, err := parseCursor(loadCheckpoint(s.o.Queue, "shop", "orders").Cursor)
		if err != nil {
			t.Fatal(err)
		}
		events, err := q.ApplicationEvents(t.Context(), "shop", at, time.Time{}, 10)
		if err != nil {
			t.Fatal(err)
		}
		return len(events)
	}
	if n := reads(); n != 0 {
		t.Errorf("the new webhook starts with %d earlier events, want 0", n)
	}
	if send(t, q, "shop"); reads() != 1 {
		t.Error("the new webhook did not get exactly the next event")
	}
}

// With frequent failovers, each follower runs only briefly, but still does not repeat its predecessor's
// events.
func TestShortLivedFollowersDoNotRepeatEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t)
		s, err := New(Options{Queue: q, Log: slog.New(slog.NewTextHandler(t.Output(), nil)), Meter: noop.Meter{}})
		if err != nil {
			t.Fatal(err)
		}
		const turns = 5
		posted := 0
		for range turns {
			send(t, q, "shop")
			f := &follower{server: s, application: "shop", name: "orders", readEvents: q.ApplicationEvents, show: q.Show}
			f.handle = func(context.Context, appEvent) (string, error) {
				posted++
				return "200 OK", nil
			}
			turn, end := context.WithTimeout(t.Context(), checkpointInterval/2)
			f.run(turn)
			end()
		}
		if posted != turns {
			t.Errorf("%d events were posted %d times, want once each", turns, posted)
		}
	})
}
