package transport

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// follow has a follower answer each heartbeat after so long; 0: never.
func follow(w *Transport, after func(beat int) time.Duration) {
	for beat := 0; ; beat++ {
		select {
		case rpc := <-w.Consumer():
			if d := after(beat); d != 0 {
				time.AfterFunc(d, func() { rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil) })
			}
		case <-w.done:
			return
		}
	}
}

// A heartbeat whose answer is held up on its connection, as by a segment that is lost,
// holds up no other: the next goes by another connection, and counts for the lease.
func TestAHeartbeatWaitsForNoOther(t *testing.T) {
	join(t, func(from, to *Transport) {
		go follow(to, func(beat int) time.Duration { return []time.Duration{0, time.Millisecond}[beat] })
		start := time.Now()
		if err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took != 201*time.Millisecond {
			t.Errorf("an answer after %s", took)
		}
		if !from.o.Lease.Runs(5, start.Add(999*time.Millisecond)) || from.o.Lease.Runs(5, start.Add(time.Second)) {
			t.Error("the lease does not count from when the second was sent")
		}
	})
}

// A leader that falls silent, or has offered its office, repeats no heartbeat that has no
// answer.
func TestAMuteLeaderRepeatsNoHeartbeat(t *testing.T) {
	join(t, func(from, to *Transport) {
		var beats atomic.Int32
		go follow(to, func(int) time.Duration { beats.Add(1); return 0 })
		time.AfterFunc(300*time.Millisecond, func() { from.Resign(5) })
		err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{})
		if got := beats.Load(); !errors.Is(err, errResigned) || got != 2 {
			t.Errorf("%d heartbeats, %v", got, err)
		}
	})
}

// Where followers are more patient than Raft can be told, it is told of a contact for exactly
// the difference.
func TestRaftIsToldOfPatience(t *testing.T) {
	for patience, want := range map[time.Duration]time.Duration{
		time.Second:     0,
		2 * time.Second: 800 * time.Millisecond,
		5 * time.Second: 3200 * time.Millisecond,
	} {
		join(t, func(from, to *Transport) {
			from.o.Patience = func() time.Duration { return patience }
			go follow(to, func(beat int) time.Duration { return 0 })
			start, last := time.Now(), time.Duration(0)
			for {
				err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{})
				if err != nil {
					break
				}
				if now := time.Since(start); now-last > 400*time.Millisecond {
					t.Errorf("Raft hears nothing from %s to %s, and would step down", last, now)
				}
				last = time.Since(start)
			}
			if last > want || last < want-200*time.Millisecond {
				t.Errorf("patience of %s: Raft is told of a silent follower for %s, not %s", patience, last, want)
			}
			if from.o.Lease.Runs(5, time.Now()) {
				t.Error("a lease runs without an answer")
			}
		})
	}
}

// How far a peer is away is told by the quickest of the last answers, while it answers.
func TestDistance(t *testing.T) {
	join(t, func(from, to *Transport) {
		took := []time.Duration{90, 40, 70, 60, 80, 65}
		go follow(to, func(beat int) time.Duration { return took[beat] * time.Millisecond })
		for i, want := range []time.Duration{0, 0, 40, 40, 60, 60} {
			if err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			if d, ok := from.Distance("n2/i", time.Second); d != want*time.Millisecond || ok != (want != 0) {
				t.Errorf("after answer %d: %s, %t", i, d, ok)
			}
		}
		time.Sleep(time.Second)
		if _, ok := from.Distance("n2/i", time.Second); ok {
			t.Error("a silent peer has a distance")
		}
	})
}
