package leader

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	metricnoop "go.opentelemetry.io/otel/metric/noop"

	"quorumta/internal/formatversion"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/clock"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/unconfirmed"
)

// shard is an in-memory shard 1 led by n1. n2 and n3 have their own replicas.
type shard struct {
	rpc.Members // nil: only the methods below are called
	rpc.Leaders
	t       *testing.T
	mu      sync.Mutex
	rows    state.MemoryRows // n1's state
	kinds   []event.Kind
	others  map[string]*state.MemoryRows
	running sync.WaitGroup
	trusted bool
	fail    error  // returned by proposals
	term    uint64 // the term in which entries are committed
	leader  *Leader
}

func newShard(t *testing.T) *shard {
	s := &shard{t: t, others: map[string]*state.MemoryRows{}, trusted: true, term: 1}
	count, _ := metricnoop.Meter{}.Int64Counter("")
	s.leader = New(&Options{
		Self:   event.Process{Node: "n1", Boot: 1},
		Shards: s, Members: s, Leaders: s, View: s.view,
		Spawn:         func(f func()) bool { s.running.Go(f); return true },
		Withheld:      unconfirmed.New(unconfirmed.Options{}),
		FormatVersion: func() int { return formatversion.Newest },
		Attempts:      NewAttemptTable(),
		Digests:       new(content.Digests),
		Clock:         clock.NewMonitor(clock.Options{Now: time.Now, OtherMembers: s.uncompared, Log: slog.New(slog.DiscardHandler)}),
		SubmitTimeout: time.Second, HistoryRetention: func() time.Duration { return time.Hour }, UploadTimeout: time.Hour,
		Counters: Counters{Claims: count, InDoubt: count, Damaged: count},
		Log:      slog.New(slog.DiscardHandler),
	}, 1, 1)
	t.Cleanup(func() {
		s.leader.End()
		s.running.Wait()
	})
	return s
}

// Propose implements batch.Shards. An active leader never calls it.
func (s *shard) Propose(context.Context, uint16, event.Group) batch.Verdict {
	return batch.Verdict{Err: batch.ErrNoLeader}
}

// RoundTrip implements batch.Shards.
func (s *shard) RoundTrip(uint16) time.Duration { return 0 }

// Commit applies an entry immediately.
func (s *shard) Commit(_ context.Context, _ uint16, _ uint64, b []byte) ([]state.Result, error) {
	e, err := event.Decode(bytes.Clone(b))
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fail != nil {
		return nil, s.fail
	}
	for _, g := range e.Groups {
		for _, ev := range g.Events {
			s.kinds = append(s.kinds, ev.Kind())
		}
	}
	return state.Apply(&s.rows, &s.rows, 1, s.term, e), nil
}

func (s *shard) view(uint16) View {
	s.mu.Lock()
	return locked{s}
}

// locked is a view that holds the shard's lock until it is closed.
type locked struct{ s *shard }

func (v locked) Get(key []byte) ([]byte, bool) { return v.s.rows.Get(key) }

func (v locked) Scan(lo, hi []byte, f func(key, value []byte) bool) { v.s.rows.Scan(lo, hi, f) }

func (v locked) Close() { v.s.mu.Unlock() }

func (s *shard) Others() []string { return []string{"n2", "n3"} }

func (s *shard) Holders(uint16) []string { return s.Others() }

func (s *shard) Term(uint16) (uint64, bool) { return 1, true }

// uncompared returns the nodes that n1 has yet to compare its clock with. If there are any, the clock is
// untrusted.
func (s *shard) uncompared() []string {
	if s.trusted {
		return nil
	}
	return s.Others()
}

// Call serves content requests from the other replicas.
func (s *shard) Call(_ context.Context, node, method string, request []byte) ([]byte, error) {
	s.mu.Lock()
	r := s.others[node]
	s.mu.Unlock()
	if r == nil || method != contentMethod {
		return nil, errors.New("unreachable")
	}
	return ServeContent(func(_ uint16, f func(state.Reader)) error { f(r); return nil }, request)
}

// accept commits a message with the given parts. A single part is stored inline.
func (s *shard) accept(parts ...string) mail.MessageID {
	s.t.Helper()
	id := mail.NewMessageID(time.Now(), 1, [5]byte{byte(len(parts))})
	whole := strings.Join(parts, "")
	a := &event.Accepted{
		ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{{}}},
		Size: int64(len(whole)), Digest: event.Digest{Sum: sha256.Sum256([]byte(whole))}, Content: []byte(whole),
	}
	if len(parts) > 1 {
		a.Content, a.Parts = nil, uint32(len(parts))
		for n, p := range parts {
			s.do(id, &event.BodyPart{N: uint32(n), Content: []byte(p)})
		}
	}
	s.do(id, a)
	for _, node := range []string{"n2", "n3"} {
		s.others[node] = s.rows.Clone()
	}
	return id
}

func (s *shard) do(id mail.MessageID, events ...event.Event) {
	s.t.Helper()
	if v := s.leader.Propose(s.t.Context(), []event.Group{{ID: id, Events: events}})[0]; v.Err != nil || !v.Result.OK() {
		s.t.Fatalf("Propose() = %+v, want OK", v)
	}
}

// corruptPart overwrites a part in a replica, or deletes it if to is empty.
func corruptPart(r *state.MemoryRows, id mail.MessageID, n byte, to string) {
	key := append([]byte("c"+id), 0, 0, 0, n)
	if to == "" {
		r.Delete(key)
		return
	}
	r.Set(key, []byte(to))
}

// read reads a message's content, and reports whether the message is held afterward.
func (s *shard) read(id mail.MessageID) (text string, held bool, err error) {
	r, _, err := s.leader.Content(id)
	if err == nil {
		var b []byte
		b, err = io.ReadAll(r)
		text = string(b)
	}
	s.running.Wait() // for the writers
	m, ok := s.leader.Message(id)
	return text, ok && m.Held, err
}

// PROTOCOL 13: content that is missing or corrupt on this node is read from another replica.
func TestContentIsFetchedFromAReplica(t *testing.T) {
	for name, c := range map[string]struct {
		parts []string
		spoil func(s *shard, id mail.MessageID)
		tries int // reads until one succeeds
	}{
		"one piece, damaged":       {[]string{"abc"}, func(s *shard, id mail.MessageID) { corruptPart(&s.rows, id, 0, "abd") }, 1},
		"one piece, missing":       {[]string{"abc"}, func(s *shard, id mail.MessageID) { corruptPart(&s.rows, id, 0, "") }, 1},
		"a part is missing":        {[]string{"ab", "cd", "ef"}, func(s *shard, id mail.MessageID) { corruptPart(&s.rows, id, 1, "") }, 1},
		"the last part is damaged": {[]string{"ab", "cd", "ef"}, func(s *shard, id mail.MessageID) { corruptPart(&s.rows, id, 2, "eF") }, 1},
		"an early part is damaged": {[]string{"ab", "cd", "ef"}, func(s *shard, id mail.MessageID) { corruptPart(&s.rows, id, 0, "aB") }, 2},
		"damaged on two of three": {[]string{"ab", "cd", "ef"}, func(s *shard, id mail.MessageID) {
			corruptPart(&s.rows, id, 2, "e")
			corruptPart(s.others["n2"], id, 1, "CD")
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShard(t)
			id := s.accept(c.parts...)
			c.spoil(s, id)
			for range c.tries - 1 {
				if _, held, err := s.read(id); !errors.Is(err, ErrLocalCopyDamaged) || held {
					t.Fatalf("read() = %v, held %v, want ErrElsewhere and not held", err, held)
				}
			}
			if text, held, err := s.read(id); err != nil || text != strings.Join(c.parts, "") || held {
				t.Errorf("read() = %q, held %v, %v, want the intact content and not held", text, held, err)
			}
		})
	}
}

// PROTOCOL 13: if no replica has intact content, the message is held and its last part is never returned.
func TestContentCorruptOnAllReplicasIsHeld(t *testing.T) {
	for name, parts := range map[string][]string{"one piece": {"abc"}, "parts": {"ab", "cd"}} {
		for mode, damage := range map[string]string{"damaged": "zz", "missing": ""} {
			t.Run(name+" "+mode, func(t *testing.T) {
				s := newShard(t)
				id := s.accept(parts...)
				last := byte(len(parts) - 1)
				for _, r := range []*state.MemoryRows{&s.rows, s.others["n2"], s.others["n3"]} {
					corruptPart(r, id, last, damage)
				}
				text, held, err := s.read(id)
				if !errors.Is(err, ErrDamaged) || !held || len(text) > 2 {
					t.Errorf("read() = %q, held %v, %v, want no last part, held and ErrDamaged", text, held, err)
				}
			})
		}
	}
}

func TestContentOfCompletedMessageIsNotFound(t *testing.T) {
	s := newShard(t)
	id := s.accept("ab", "cd")
	r, size, err := s.leader.Content(id)
	if err != nil || size != 4 {
		t.Fatalf("Content() = size %d, %v, want 4", size, err)
	}
	s.do(id, &event.Removed{By: "op"})
	if _, err := io.ReadAll(r); !errors.Is(err, ErrNotFound) {
		t.Errorf("ReadAll() after removal = %v, want ErrNotFound", err)
	}
}

// A failed claim leaves nothing behind, so the next one succeeds.
func TestFailedClaimLeavesNoState(t *testing.T) {
	s := newShard(t)
	id := s.accept("abc")
	lost := errors.New("nobody knows")
	for _, c := range []struct {
		set   func()
		wants error
	}{
		{func() { s.fail = lost }, ErrLeadershipLost},
		{func() { s.fail, s.term = nil, 2 }, ErrLeadershipLost}, // decided in an earlier term
	} {
		s.mu.Lock()
		c.set()
		s.mu.Unlock()
		if _, err := s.leader.Claim(t.Context(), id, []uint32{0}); !errors.Is(err, c.wants) {
			t.Errorf("err = %v, want %v", err, c.wants)
		}
	}
	s.mu.Lock()
	s.term = 1
	s.mu.Unlock()
	if rows := s.leader.Due(state.DueRow{}, time.Now(), 10); len(rows) != 1 {
		t.Errorf("Due() = %v, want one row", rows)
	}
	for _, list := range [][]uint32{nil, {7}} {
		if _, err := s.leader.Claim(t.Context(), id, list); !errors.Is(err, ErrStale) {
			t.Errorf("Claim(%v) = %v, want ErrStale", list, err)
		}
	}
	c, err := s.leader.Claim(t.Context(), id, []uint32{0})
	if err != nil || c.Number != 1 {
		t.Errorf("Claim() = %+v, %v, want attempt number 1", c, err)
	}
	if err := s.leader.CheckFence(c); err != nil {
		t.Error(err)
	}
	s.leader.End()
	if _, err := s.leader.Claim(t.Context(), id, []uint32{0}); !errors.Is(err, ErrLeadershipLost) {
		t.Errorf("Claim() after End() = %v, want ErrLeadershipLost", err)
	}
}

// A clock that has not been compared yet does not set the shard's time, which continues from the
// newest entry instead.
func TestUncomparedClockDoesNotSetShardTime(t *testing.T) {
	s := newShard(t)
	if !s.leader.writeTimeline(t.Context(), state.Timeline{}.WithCorrection(time.Unix(1, 0), time.Unix(0, 0)), time.Now()) {
		t.Fatal("no entry was written")
	}
	options := *s.leader.opt
	options.Clock = clock.NewMonitor(clock.Options{
		Now: func() time.Time { return time.Now().Add(8 * time.Hour) }, OtherMembers: s.uncompared, Log: options.Log,
	})
	next := New(&options, 1, 2)
	defer next.End()
	s.trusted = false
	if off := time.Until(next.Now()).Abs(); off > time.Hour {
		t.Errorf("Now() is off by %v before the comparison, want at most 1h", off)
	}
	s.trusted = true
	if ahead := time.Until(next.Now()); ahead < 7*time.Hour {
		t.Errorf("Now() is %v ahead with a confirmed clock, want about 8h", ahead)
	}
}

// notLeader is a rpc.Leaders in which this node leads nothing.
type notLeader struct{ *shard }

func (notLeader) Term(uint16) (uint64, bool) { return 0, false }

// The first host has accepted the message for one recipient, and leadership is lost before the end of DATA at
// the next host. The attempt must still count as sent.
func TestTheDotToAnEarlierHostWasSent(t *testing.T) {
	s := newShard(t)
	g := accepted(1)
	g.Events[0].(*event.Accepted).Envelope.Recipients = make([]mail.Recipient, 2)
	s.do(g.ID, g.Events...)
	c, err := s.leader.Claim(t.Context(), g.ID, []uint32{0, 1})
	if err == nil {
		err = s.leader.CheckFence(c)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.running.Wait()
	s.leader.opt.Leaders = notLeader{s}
	rest := c
	rest.Recipients = []uint32{1}
	if err := s.leader.CheckFence(rest); !errors.Is(err, ErrLeadershipLost) {
		t.Errorf("MaySend() at the next hop = %v, want ErrLeadershipLost", err)
	}
	if k := s.leader.opt.Attempts.StatusForNewLeader(c.Key()); k != AttemptAwaitingOutcome {
		t.Errorf("Query() = %v, want Waiting: otherwise a new leader would resend without recording a doubt", k)
	}
}

// If an operator holds a claimed message, the attempt may not end DATA.
func TestAHeldMessageIsNotSent(t *testing.T) {
	s := newShard(t)
	g := accepted(1)
	s.do(g.ID, g.Events...)
	c, err := s.leader.Claim(t.Context(), g.ID, []uint32{0})
	if err != nil {
		t.Fatal(err)
	}
	s.do(g.ID, &event.Held{By: "op"})
	if err := s.leader.CheckFence(c); !errors.Is(err, ErrStale) {
		t.Errorf("MaySend() = %v, want ErrStale", err)
	}
}

// A hold is not committed while an earlier leader may still send the message (PROTOCOL 25).
func TestHoldWaitsForEarlierLeases(t *testing.T) {
	s := newShard(t)
	s.leader.opt.AwaitExclusive = func(context.Context, uint16, uint64) error { return context.DeadlineExceeded }
	v := s.leader.ProposeOne(t.Context(), event.Group{Events: []event.Event{&event.Held{By: "test"}}})
	if !v.NotProposed() || len(s.kinds) != 0 {
		t.Errorf("ProposeOne(Held) = %+v and committed %v, want nothing proposed", v, s.kinds)
	}
}
