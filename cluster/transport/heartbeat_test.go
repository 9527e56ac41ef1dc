package transport

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// respondAfter acknowledges each request after the delay that after returns; 0 means never.
func respondAfter(w *Transport, after func(beat int) time.Duration) {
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

// A heartbeat that is stuck on its connection, as after a lost segment, does not block the next, which uses
// another connection and renews the lease.
func TestStuckHeartbeatDoesNotBlockTheNext(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		go respondAfter(to, func(beat int) time.Duration { return []time.Duration{0, time.Millisecond}[beat] })
		start := time.Now()
		if err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		if latency := time.Since(start); latency != 201*time.Millisecond {
			t.Errorf("AppendEntries() returned after %s, want 201ms", latency)
		}
		if !from.o.Lease.IsValid(5, start.Add(999*time.Millisecond)) || from.o.Lease.IsValid(5, start.Add(time.Second)) {
			t.Error("the lease does not count from the second heartbeat's send time")
		}
	})
}

// A leader that has resigned does not repeat an unacknowledged heartbeat.
func TestResignedLeaderRepeatsNoHeartbeat(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		var beats atomic.Int32
		go respondAfter(to, func(int) time.Duration { beats.Add(1); return 0 })
		time.AfterFunc(300*time.Millisecond, func() { from.StepDown(5) })
		err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{})
		if got := beats.Load(); !errors.Is(err, errSteppedDown) || got != 2 {
			t.Errorf("sent %d heartbeats and returned %v, want 2 and errResigned", got, err)
		}
	})
}

// If followers use a longer timeout than Raft's fixed lease, contact is reported to Raft for exactly the
// difference.
func TestContactIsReportedForExtendedTimeout(t *testing.T) {
	for timeout, want := range map[time.Duration]time.Duration{
		time.Second:     0,
		2 * time.Second: 800 * time.Millisecond,
		5 * time.Second: 3200 * time.Millisecond,
	} {
		withPair(t, func(from, to *Transport) {
			from.o.HeartbeatTimeout = func() time.Duration { return timeout }
			go respondAfter(to, func(beat int) time.Duration { return 0 })
			start, last := time.Now(), time.Duration(0)
			for {
				err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{})
				if err != nil {
					break
				}
				if now := time.Since(start); now-last > 400*time.Millisecond {
					t.Errorf("Raft had no contact from %s to %s, and would step down", last, now)
				}
				last = time.Since(start)
			}
			if last > want || last < want-200*time.Millisecond {
				t.Errorf("timeout %s: contact was reported for %s, want %s", timeout, last, want)
			}
			if from.o.Lease.IsValid(5, time.Now()) {
				t.Error("the lease is valid without any response")
			}
		})
	}
}

// HeartbeatLatency is the minimum of the last latencies, as long as the peer responds.
func TestDistanceIsMinimumOfRecentLatencies(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		latency := []time.Duration{90, 40, 70, 60, 80, 65}
		go respondAfter(to, func(beat int) time.Duration { return latency[beat] * time.Millisecond })
		for i, want := range []time.Duration{0, 0, 40, 40, 60, 60} {
			if err := from.AppendEntries("n2/i", "n2/i", heartbeat(5), &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			if d, ok := from.HeartbeatLatency("n2/i", time.Second); d != want*time.Millisecond || ok != (want != 0) {
				t.Errorf("HeartbeatLatency() after response %d = %s, %t, want %s", i, d, ok, want*time.Millisecond)
			}
		}
		time.Sleep(time.Second)
		if _, ok := from.HeartbeatLatency("n2/i", time.Second); ok {
			t.Error("HeartbeatLatency() of an unresponsive peer returned ok, want false")
		}
	})
}
