package queue

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/group"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// trySubmit submits a message.
func (h *testQueue) trySubmit(body []byte) (mail.MessageID, error) {
	u, err := h.Begin(h.t.Context(), nil, nil, received)
	if err != nil {
		return "", err
	}
	if _, err := u.Write(body); err != nil {
		u.Abort()
		return "", err
	}
	return u.Commit(submission("a@b.example"))
}

func (h *testQueue) total() uint64 {
	h.t.Helper()
	totals, err := h.Count(h.t.Context())
	if err != nil {
		h.t.Fatal(err)
	}
	return totals.Total
}

// PROTOCOL 19: after an unknown outcome, the submission is retried on the same shard and is not committed
// twice.
func TestAnUnknownOutcomeThatCommittedIsASuccess(t *testing.T) {
	h := open(t, 2, Options{})
	h.awaitLeader()
	h.awaitLeader()
	var lost atomic.Int32
	h.faults.set(func() {
		h.faults.propose = func(_ uint16, e event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
			results, err := next()
			if has(e, event.KindAccepted) && lost.Add(1) <= 2 {
				return nil, group.ErrUnknownOutcome
			}
			return results, err
		}
	})
	id, err := h.trySubmit([]byte("x\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	if n := h.total(); n != 1 {
		t.Errorf("%d messages, want 1", n)
	}
	if k := h.kinds(id); len(k) != 1 {
		t.Errorf("history = %v, want one event", k)
	}
}

// PROTOCOL 19: the 451 is true, because Abandoned was committed first.
func TestAnUnknownOutcomeIsAbandonedInTheEnd(t *testing.T) {
	h := open(t, 1, Options{SubmitTimeout: 200 * time.Millisecond})
	h.awaitLeader()
	var late []byte
	h.faults.set(func() {
		h.faults.propose = func(_ uint16, e event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
			if has(e, event.KindAccepted) {
				late = event.Encode(e)
				return nil, group.ErrUnknownOutcome
			}
			return next()
		}
	})
	if _, err := h.trySubmit([]byte("x\r\n")); !errors.Is(err, intake.ErrCommitUnknown) {
		t.Fatalf("err = %v, want ErrUnsettled", err)
	}
	h.faults.set(func() { h.faults.propose = nil })
	e, err := event.Decode(late)
	if err != nil {
		t.Fatal(err)
	}
	if v := h.shards.Propose(t.Context(), 1, e.Groups[0]); v.Result != state.Abandoned {
		t.Errorf("the late Accepted: %+v, want Abandoned", v)
	}
	if n := h.total(); n != 0 {
		t.Errorf("the queue has %d messages after a 451, want 0", n)
	}
}

// The opposite order: Accepted is committed first, and Abandoned finds it.
func TestAnAbandonedMessageThatWasAcceptedIsASuccess(t *testing.T) {
	h := open(t, 1, Options{SubmitTimeout: 200 * time.Millisecond})
	h.awaitLeader()
	var abandoning atomic.Bool
	h.faults.set(func() {
		h.faults.propose = func(_ uint16, e event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
			results, err := next()
			if has(e, event.KindAbandoned) {
				abandoning.Store(true)
			} else if !abandoning.Load() {
				return nil, group.ErrUnknownOutcome
			}
			return results, err
		}
	})
	if _, err := h.trySubmit([]byte("x\r\n")); err != nil {
		t.Fatal(err)
	}
	if !abandoning.Load() || h.total() != 1 {
		t.Error("want an Abandoned proposal and exactly one queued message")
	}
}

func TestPersistentUnknownOutcomeReturnsErrUnsettled(t *testing.T) {
	h := open(t, 1, Options{SubmitTimeout: 100 * time.Millisecond})
	h.awaitLeader()
	h.faults.set(func() {
		h.faults.propose = func(uint16, event.Entry, func() ([]group.Result, error)) ([]group.Result, error) {
			return nil, group.ErrUnknownOutcome
		}
	})
	if _, err := h.trySubmit([]byte("x\r\n")); !errors.Is(err, intake.ErrCommitUnknown) {
		t.Errorf("trySubmit() = %v, want ErrUnsettled", err)
	}
}

// A message that got 451 is not delivered when its shard recovers, even if it was committed.
func TestAnUnsettledMessageIsNeverSent(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for _, committed := range []bool{true, false} {
		h := open(t, 1, Options{SubmitTimeout: 100 * time.Millisecond})
		o := h.awaitLeader()
		var lost atomic.Bool
		lost.Store(true)
		h.faults.set(func() {
			h.faults.propose = func(_ uint16, e event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
				if lost.Load() && committed && has(e, event.KindAccepted) {
					if _, err := next(); err != nil {
						t.Error(err)
					}
				}
				if lost.Load() {
					return nil, group.ErrUnknownOutcome
				}
				return next()
			}
		})
		if _, err := h.trySubmit([]byte("x\r\n")); !errors.Is(err, intake.ErrCommitUnknown) {
			t.Fatalf("trySubmit() = %v, want ErrUnsettled", err)
		}
		if rows := o.Due(state.DueRow{}, time.Now(), 10); len(rows) != 0 {
			t.Errorf("an unsettled message is due: %v", rows)
		}
		if committed != (h.total() == 1) {
			t.Errorf("committed = %v, but the queue has %d messages", committed, h.total())
		}
		lost.Store(false)
		eventually(t, "it is settled", func() bool { return h.unconfirmed.Len() == 0 })
		if n := h.total(); n != 0 {
			t.Errorf("committed = %v: %d messages are left, want 0", committed, n)
		}
	}
}

func TestSubmissionAvoidsLeaderlessShard(t *testing.T) {
	h := open(t, 2, Options{})
	h.awaitLeader()
	h.awaitLeader()
	h.faults.set(func() {
		h.faults.propose = func(shard uint16, _ event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
			if shard == 1 {
				return nil, group.ErrNotLeader
			}
			return next()
		}
	})
	for range 4 {
		id, err := h.trySubmit([]byte("x\r\n"))
		if err != nil {
			t.Fatal(err)
		}
		if id.Shard() != 2 {
			t.Errorf("%s is on shard %d, want 2", id, id.Shard())
		}
	}
}

// A large message switches shards during the upload and arrives intact.
func TestLargeMessageSwitchesShardMidUpload(t *testing.T) {
	h := open(t, 2, Options{})
	leaders := map[uint16]*leader.Leader{}
	for range 2 {
		o := h.awaitLeader()
		leaders[o.Shard()] = o
	}
	var parts atomic.Int32
	h.faults.set(func() {
		h.faults.propose = func(shard uint16, e event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
			if has(e, event.KindBodyPart) && parts.Add(1) > 2 && shard == 1 {
				return nil, group.ErrUnknownOutcome
			}
			return next()
		}
	})
	h.faults.set(func() { h.faults.accepting = map[uint16]error{2: group.ErrNotLeader} })
	u, err := h.Begin(t.Context(), nil, nil, received)
	if err != nil {
		t.Fatal(err)
	}
	h.faults.set(func() { h.faults.accepting = nil })
	body := bytes.Repeat([]byte("0123456789abcdef\r\n"), 100000)
	for chunk := range chunks(body, 50000) {
		if _, err := u.Write(chunk); err != nil {
			t.Fatal(err)
		}
	}
	id, err := u.Commit(submission("a@b.example"))
	if err != nil || id.Shard() != 2 {
		t.Fatalf("Commit() = %s on shard %d, %v, want shard 2", id, id.Shard(), err)
	}
	r, size, err := leaders[2].Content(id)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(r)
	if want := string(received(id)) + string(body); err != nil || string(b) != want || size != int64(len(want)) {
		t.Errorf("Content() read %d bytes, want %d matching ones; error %v", len(b), len(want), err)
	}
	// What was streamed to the first shard is abandoned.
	late := time.After(time.Minute)
	for {
		var n state.Counts
		_ = h.shards.View(1, func(r state.Reader) { n = state.ReadCounts(r) })
		if n.Uploads == 0 {
			break
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-late:
			t.Fatal("the abandoned parts were not removed from the first shard")
		}
	}
}

func chunks(b []byte, n int) func(func([]byte) bool) {
	return func(yield func([]byte) bool) {
		for len(b) > 0 {
			k := min(n, len(b))
			if !yield(b[:k]) {
				return
			}
			b = b[k:]
		}
	}
}

func TestSubmissionFailsWithoutUsableShard(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	h := open(t, 2, Options{})
	h.awaitLeader()
	h.awaitLeader()
	for _, c := range []struct {
		name      string
		accepting map[uint16]error
		want      error
	}{
		{"no leader", map[uint16]error{1: group.ErrNotLeader, 2: group.ErrNotLeader}, intake.ErrUnavailable},
		{"all full", map[uint16]error{1: cluster.ErrDiskFull, 2: cluster.ErrDiskFull}, intake.ErrDiskFull},
		{"one full, one without leader", map[uint16]error{1: cluster.ErrDiskFull, 2: group.ErrNotLeader}, intake.ErrUnavailable},
		{"one full, one retires", map[uint16]error{1: cluster.ErrDiskFull, 2: cluster.ErrShardRetiring}, intake.ErrDiskFull},
		{"one full", map[uint16]error{1: cluster.ErrDiskFull}, nil},
	} {
		h.faults.set(func() { h.faults.accepting = c.accepting })
		if err := h.Ready(); !errors.Is(err, c.want) {
			t.Errorf("%s: Ready() = %v, want %v", c.name, err, c.want)
		}
		if _, err := h.Begin(t.Context(), nil, nil, received); !errors.Is(err, c.want) {
			t.Errorf("%s: Begin() = %v, want %v", c.name, err, c.want)
		}
	}
}

// PROTOCOL 19: if nothing can be proposed, the 451 comes within 2 s.
func TestSubmissionWithoutLeaderFailsWithinTwoSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, 2, Options{})
		h.awaitLeader()
		h.awaitLeader()
		u, err := h.Begin(t.Context(), nil, nil, received)
		if err != nil {
			t.Fatal(err)
		}
		h.faults.set(func() {
			h.faults.propose = func(uint16, event.Entry, func() ([]group.Result, error)) ([]group.Result, error) {
				return nil, group.ErrNotLeader
			}
		})
		start := time.Now()
		if _, err := u.Commit(submission("a@b.example")); !errors.Is(err, intake.ErrUnavailable) {
			t.Errorf("Commit() = %v, want ErrUnavailable", err)
		}
		if elapsed := time.Since(start); elapsed > 2*time.Second {
			t.Errorf("Commit() took %v, want at most 2s", elapsed)
		}
	})
}

// After an ID collision, a new ID is generated.
func TestIDCollisionGeneratesNewID(t *testing.T) {
	var draws atomic.Int32
	h := open(t, 1, Options{Rand: random(func(b []byte) {
		clear(b)
		b[0] = byte(max(0, draws.Add(1)-2)) // the second value repeats the first
	}), Now: func() time.Time { return time.Unix(1e9, 0) }})
	h.awaitLeader()
	first, err := h.trySubmit([]byte("x\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	second, err := h.trySubmit([]byte("y\r\n"))
	if err != nil || first == second || h.total() != 2 {
		t.Errorf("trySubmit() returned %s and %s, %v, want two distinct messages", first, second, err)
	}
}

type random func([]byte)

func (r random) Read(b []byte) (int, error) {
	r(b)
	return len(b), nil
}

func TestWriteFailsAfterCommitOrAbort(t *testing.T) {
	h := open(t, 1, Options{})
	h.awaitLeader()
	for _, end := range []func(u *intake.Upload){
		func(u *intake.Upload) { u.Abort() },
		func(u *intake.Upload) {
			if _, err := u.Commit(submission("a@b.example")); err != nil {
				t.Error(err)
			}
		},
	} {
		u, err := h.Begin(t.Context(), nil, nil, received)
		if err != nil {
			t.Fatal(err)
		}
		end(u)
		if _, err := u.Write([]byte("x")); err == nil || !strings.Contains(err.Error(), "already finished") {
			t.Errorf("Write() after the upload finished = %v, want an \"already finished\" error", err)
		}
		u.Abort()
	}
	if h.total() != 1 {
		t.Errorf("the queue has %d messages, want 1", h.total())
	}
}
