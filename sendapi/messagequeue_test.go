package sendapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// fakeHistory is a shard of messages with one event each.
type fakeHistory struct {
	mu  sync.Mutex
	all []state.Record
}

func (s *fakeHistory) add(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, state.Record{ID: mail.MessageID(id), At: time.Now(), Event: &event.Accepted{ID: mail.MessageID(id)}})
}

func (s *fakeHistory) events(
	_ context.Context, _ string, after map[uint16]state.ApplicationCursor, _ time.Time, limit int,
) (events []query.ApplicationEvent, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(events) < limit && int(after[1].Index) < len(s.all) {
		record := s.all[after[1].Index]
		after[1] = state.ApplicationCursor{Index: after[1].Index + 1}
		events = append(events, query.ApplicationEvent{Shard: 1, ApplicationCursor: after[1], History: []state.Record{record}})
	}
	return events, nil
}

func (s *fakeHistory) show(_ context.Context, id mail.MessageID) (*state.Message, []state.Record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.all {
		if r.ID == id {
			return nil, []state.Record{r}, nil
		}
	}
	return nil, nil, leader.ErrNotFound
}

// Rejected events, however many, do not block other messages' events, and are retried later.
func TestRejectedEventsDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const many = 3 * maxPending
		var s fakeHistory
		var mu sync.Mutex
		accepted, rejecting := map[mail.MessageID]bool{}, true
		f := &follower{
			server:      &Server{o: Options{Log: slog.New(slog.DiscardHandler), HistoryRetention: func() time.Duration { return 24 * time.Hour }}},
			application: "shop", name: "orders",
			readPosition: positions{}, queues: map[mail.MessageID]*messageQueue{}, readEvents: s.events, show: s.show,
			handle: func(_ context.Context, e appEvent) (string, error) {
				time.Sleep(10 * time.Millisecond)
				mu.Lock()
				defer mu.Unlock()
				if id := e.Event().ID; rejecting && strings.HasPrefix(string(id), "gone") {
					return "404", errEventRejected
				}
				accepted[e.Event().ID] = true
				return "204", nil
			},
		}
		for i := range many {
			s.add(fmt.Sprint("gone", i))
		}
		s.add("good")
		until := func(limit time.Duration, description string, done func() bool) {
			t.Helper()
			for start := time.Now(); !done(); {
				if time.Since(start) > limit {
					t.Fatalf("%s was not delivered within %v", description, limit)
				}
				f.read(t.Context())
				f.processDue(t.Context())
				time.Sleep(webhookPollInterval)
			}
		}
		until(time.Minute, "the event of another message", func() bool { return accepted["good"] })
		s.add("next")
		until(2*time.Second, "the next one", func() bool { return accepted["next"] })
		if low := f.resumePosition(); low[1].Index != 0 {
			t.Errorf("resumePosition() = %v, want the start, so that rejected events are not lost", low)
		}
		if want := (backlog{Waiting: many, Failure: "404"}); f.backlog != want {
			t.Errorf("the backlog is %+v, want %+v", f.backlog, want)
		}
		rejecting = false
		until(10*time.Minute, "those that were refused", func() bool { return len(accepted) == many+2 })
		if len(f.queues) != 0 || f.backlog != (backlog{}) {
			t.Errorf("%d lanes and the backlog %+v are left, want none", len(f.queues), f.backlog)
		}
	})
}

// If the endpoint does not respond, events wait and reading pauses.
func TestReadingPausesWhileEndpointIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s fakeHistory
		f := &follower{
			server: &Server{
				o: Options{Log: slog.New(slog.DiscardHandler), HistoryRetention: func() time.Duration { return 24 * time.Hour }},
			}, application: "shop",
			readPosition: positions{}, queues: map[mail.MessageID]*messageQueue{}, readEvents: s.events, show: s.show,
			handle: func(context.Context, appEvent) (string, error) {
				return "", errors.New("connection refused")
			},
		}
		for i := range 2 * maxPending {
			s.add(fmt.Sprint(i))
		}
		for range 100 {
			f.read(t.Context())
			f.processDue(t.Context())
			time.Sleep(webhookPollInterval)
		}
		if len(f.queues) != maxPending {
			t.Errorf("%d lanes are pending, want maxPending", len(f.queues))
		}
	})
}

func TestHandledEventReleasesItsHistory(t *testing.T) {
	history := make([]state.Record, 2)
	array := []query.ApplicationEvent{{History: history}, {History: history, Record: 1}}
	l := &messageQueue{events: array}
	l.removeFirst()
	l.dropHistory()
	if array[0].History != nil || len(l.events) != 1 || l.events[0].Record != 1 {
		t.Errorf("the lane has %+v in the array %+v, want only the second event and no history", l.events, array)
	}
}

// A decoded message ID is part of a larger string, which a waiting lane must not retain.
func TestLaneCopiesItsMessageID(t *testing.T) {
	const decoded = "first, followed by the recipients"
	var s fakeHistory
	s.add(decoded[:5])
	f := &follower{server: &Server{}, readPosition: positions{}, queues: map[mail.MessageID]*messageQueue{}, readEvents: s.events}
	f.read(t.Context())
	if len(f.queues) != 1 {
		t.Fatalf("lanes = %v, want one", f.queues)
	}
	shared := unsafe.StringData(string(s.all[0].ID))
	for key, l := range f.queues {
		if unsafe.StringData(string(key)) == shared || unsafe.StringData(string(l.id)) == shared {
			t.Error("the lane shares its ID with the decoded record")
		}
	}
}
