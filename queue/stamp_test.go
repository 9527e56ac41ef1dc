package queue

import (
	"sync/atomic"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// PROTOCOL 20: timestamps never decrease, so one from a clock that jumped ahead would delay all later mail on
// every node until real time caught up.
func TestClockJumpDoesNotDelayMail(t *testing.T) {
	var ahead atomic.Int64
	h := open(t, 1, Options{Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }})
	o := h.awaitLeader()
	h.submit([]byte("before\r\n"), "a@b.example")
	ahead.Store(int64(24 * time.Hour))
	h.submit([]byte("meanwhile\r\n"), "a@b.example")
	ahead.Store(0)
	h.submit([]byte("after\r\n"), "a@b.example")
	if rows := o.Due(state.DueRow{}, time.Now().Add(time.Second), 10); len(rows) != 3 {
		t.Errorf("%d of 3 messages are due", len(rows))
	}
}

// PROTOCOL 20: a clock that jumps ahead causes no bounces, delay warnings or pruning until it is corrected.
func TestClockJumpDoesNotExpireOrPrune(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	var ahead, readings atomic.Int64
	h := open(t, 1, Options{UploadTimeout: 4 * time.Second, Now: func() time.Time {
		readings.Add(1)
		return time.Now().Add(time.Duration(ahead.Load()))
	}})
	o := h.awaitLeader()
	old := h.submit([]byte("x\r\n"), "a@b.example")
	if err := h.ApplyAction(t.Context(), ActionRemove, old, "op", ""); err != nil {
		t.Fatal(err)
	}
	u, err := h.Begin(t.Context(), nil, nil, received)
	if err != nil {
		t.Fatal(err)
	}
	defer u.Abort()
	if _, err := u.Write(make([]byte, 2*event.MaxPartBytes)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a part is recorded", func() bool {
		var n state.Counts
		_ = h.shards.View(1, func(r state.Reader) { n = state.ReadCounts(r) })
		return n.Uploads == 1
	})
	id := h.submit([]byte("x\r\n"), "a@b.example")
	c, err := o.Claim(t.Context(), id, []uint32{0})
	if err != nil {
		t.Fatal(err)
	}
	ahead.Store(int64(30 * 24 * time.Hour))
	if h.IsClockTrusted() {
		t.Fatal("ClockTrusted() = true, want false")
	}
	for _, ev := range []event.Event{
		&event.Warned{Recipients: []uint32{0}, Step: 1},
		&event.Expired{Recipients: []uint32{0}, Attempt: event.Attempt{Number: c.Number}, Error: event.ErrorConnect},
	} {
		if err := h.CommitOutcome(t.Context(), Outcome{ID: id, Events: []event.Event{ev}}); err != nil {
			t.Fatal(err)
		}
	}
	if r := phase(t, o, id, 0); r.Phase != state.Pending || r.WarningCount != 0 {
		t.Errorf("recipient = %+v, want pending and not warned", r)
	}
	// By this clock the upload and the history have expired. The sweep runs every second.
	if n := len(o.ExpiryEvents(h.o.Now())); n < 2 {
		t.Fatalf("%d things are outdated, want an upload and a day", n)
	}
	at := readings.Load()
	eventually(t, "it was swept several times", func() bool { return readings.Load() > at+4 })
	h.faults.set(func() {
		for _, e := range h.faults.entries {
			for _, kind := range []event.Kind{event.KindExpired, event.KindWarned, event.KindPruned, event.KindSwept} {
				if has(e, kind) {
					t.Errorf("%s was proposed despite the untrusted clock", kind)
				}
			}
		}
	})
}
