package batch

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// harness collects a writer's entries. Each commit blocks on gate.
type harness struct {
	running sync.WaitGroup
	gate    chan struct{}
	begun   atomic.Bool // an entry has reached the gate
	mu      sync.Mutex
	entries [][]PendingGroup
}

// near returns a round-trip time of zero.
func near() time.Duration { return 0 }

func (h *harness) spawn(f func()) bool {
	h.running.Go(f)
	return true
}

// occupy blocks an entry at the gate, so that later groups stay queued in the writer.
func (h *harness) occupy(l *Writer) {
	l.Add(event.Group{Events: []event.Event{&event.Released{}}}, func(Verdict) {})
	for !h.begun.Load() {
		time.Sleep(time.Millisecond)
	}
}

func (h *harness) commit(batch []PendingGroup) {
	h.begun.Store(true)
	<-h.gate
	h.mu.Lock()
	h.entries = append(h.entries, batch)
	h.mu.Unlock()
	for _, w := range batch {
		w.OnVerdict(Verdict{Result: state.Applied})
	}
}

func TestAnEntryIsBoundedAndKeepsTheOrder(t *testing.T) {
	h := &harness{gate: make(chan struct{})}
	l := New(1, near, h.spawn, h.commit)
	settled := 0
	add := func(ev event.Event) {
		l.Add(event.Group{ID: mail.MessageID(rune('a')), Events: []event.Event{ev}}, func(v Verdict) {
			if !v.IsDefinite() {
				t.Errorf("verdict = %+v, want a definite one", v)
			}
			settled++
		})
	}
	for range 2*MaxGroups + 2 {
		add(&event.Released{})
	}
	for range 5 {
		add(&event.BodyPart{Content: make([]byte, event.MaxPartBytes)})
	}
	close(h.gate)
	h.running.Wait()
	if settled != 2*MaxGroups+7 {
		t.Errorf("%d groups were settled, want %d", settled, 2*MaxGroups+7)
	}
	for _, e := range h.entries {
		if len(e) > MaxGroups {
			t.Errorf("an entry has %d groups, want at most MostGroups", len(e))
		}
		parts := 0
		for _, w := range e {
			if _, part := w.Group.Events[0].(*event.BodyPart); part {
				parts++
			}
		}
		if parts > 3 {
			t.Errorf("an entry has %d parts, want at most 3", parts)
		}
	}
}

func TestFullOrClosedWriterRejectsGroups(t *testing.T) {
	h := &harness{gate: make(chan struct{})}
	l := New(1, near, h.spawn, h.commit)
	h.occupy(l)
	var refused []Verdict
	refuse := func(v Verdict) { refused = append(refused, v) }
	for range maxWaiting + 2*MaxGroups {
		if err := l.Enqueue(PendingGroup{Group: event.Group{Events: []event.Event{&event.Released{}}}, OnVerdict: func(Verdict) {}}); err != nil {
			if !errors.Is(err, ErrBusy) {
				t.Fatal(err)
			}
			break
		}
	}
	l.Add(event.Group{}, refuse)
	l.Close()
	l.Add(event.Group{}, refuse)
	close(h.gate)
	h.running.Wait()
	if len(refused) != 2 || !refused[0].NotProposed() || !errors.Is(refused[1].Err, ErrNoLeader) {
		t.Errorf("verdicts = %v, want one not proposed and then ErrNoOffice", refused)
	}
	none := New(1, near, func(func()) bool { return false }, h.commit)
	if err := none.Enqueue(PendingGroup{}); !errors.Is(err, ErrNoLeader) {
		t.Errorf("Enqueue() when no goroutine can start = %v, want ErrNoOffice", err)
	}
}

func TestLateAndUnknownVerdictsAreIndefinite(t *testing.T) {
	late := Verdict{Result: state.WrongTerm}
	if late.IsDefinite() || late.NotProposed() || late.Error() == nil {
		t.Errorf("Late verdict: Definite() = %v, NotProposed() = %v, Error() = %v, want false, false and an error",
			late.IsDefinite(), late.NotProposed(), late.Error())
	}
	if v := (Verdict{Err: errors.New("x")}); v.IsDefinite() || v.Error().Error() != "x" {
		t.Errorf("verdict with an error: Definite() = %v, Error() = %v, want false and x", v.IsDefinite(), v.Error())
	}
}

// The queue is also limited in bytes. Groups that are already in an entry do not count.
func TestQueuedBytesAreLimited(t *testing.T) {
	h := &harness{gate: make(chan struct{})}
	l := New(1, near, h.spawn, h.commit)
	h.occupy(l)
	var mu sync.Mutex
	settled := 0
	ev := PendingGroup{Group: event.Group{Events: []event.Event{&event.Released{}}}, OnVerdict: func(Verdict) {}}
	part := PendingGroup{
		Group: event.Group{ID: "a", Events: []event.Event{&event.BodyPart{Content: make([]byte, event.MaxPartBytes)}}},
		OnVerdict: func(Verdict) {
			mu.Lock()
			defer mu.Unlock()
			settled++
		},
	}
	accepted := 0
	for l.Enqueue(part) == nil {
		accepted++
	}
	if maxInFlight := maxWaitingBytes/4*3/event.MaxPartBytes + 1; accepted < maxInFlight-2 || accepted > maxInFlight {
		t.Errorf("Enqueue() accepted %d parts, want about %d", accepted, maxInFlight)
	}
	if err := l.Enqueue(part); !errors.Is(err, ErrBusy) {
		t.Errorf("Enqueue() on a full writer = %v, want ErrBusy", err)
	}
	if err := l.Enqueue(ev); err != nil {
		t.Errorf("Enqueue() of a small event on a writer full of content = %v, want nil", err)
	}
	close(h.gate)
	h.running.Wait()
	if settled != accepted {
		t.Errorf("%d groups were settled, want %d", settled, accepted)
	}
	if err := l.Enqueue(part); err != nil {
		t.Error(err)
	}
	h.running.Wait()
	if l.waitingBytes != 0 {
		t.Errorf("%d bytes are still queued, want 0", l.waitingBytes)
	}
}

// While an entry is in flight, later groups wait and share the next one, unless they fill an entry.
func TestOnlyFullEntriesAreProposedConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const flights = 4
		h := &harness{gate: make(chan struct{})}
		l := New(flights, near, h.spawn, h.commit)
		add := func(ev event.Event) {
			l.Add(event.Group{ID: "a", Events: []event.Event{ev}}, func(Verdict) {})
			synctest.Wait() // until a started entry has taken its groups
		}
		inFlight := func() int {
			l.mu.Lock()
			defer l.mu.Unlock()
			return l.inFlight
		}
		for range 20 {
			add(&event.Released{})
		}
		if n := inFlight(); n != 1 {
			t.Errorf("%d entries in flight for a few small groups, want 1", n)
		}
		for range 2 * flights {
			add(&event.BodyPart{Content: make([]byte, event.MaxPartBytes)})
		}
		if n := inFlight(); n != flights {
			t.Errorf("%d entries in flight for %d parts, want %d", n, 2*flights, flights)
		}
		close(h.gate)
		h.running.Wait()
		if n := inFlight(); n != 0 {
			t.Errorf("%d entries in flight when idle, want 0", n)
		}
	})
}

// Claims and outcomes are delayed briefly for batching, unless there are many or new mail flushes them.
func TestClaimsAndOutcomesAreDelayedForBatching(t *testing.T) {
	claim, outcome, mail := &event.Claimed{}, &event.Delivered{}, &event.Accepted{}
	for _, c := range []struct {
		name    string
		waiting []event.Event
		after   time.Duration
		groups  int
	}{
		{"one", []event.Event{claim}, maxBatchDelay, 1},
		{"few", []event.Event{claim, outcome, claim}, maxBatchDelay, 3},
		{"mail", []event.Event{mail}, 0, 1},
		{"few with mail", []event.Event{claim, outcome, mail}, 0, 3},
		{"an operator", []event.Event{outcome, &event.Removed{}}, 0, 2},
		{"many", slices.Repeat([]event.Event{claim}, minBatchSize), 0, minBatchSize},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &harness{gate: make(chan struct{})}
				close(h.gate)
				l := New(1, near, h.spawn, h.commit)
				start, settled := time.Now(), 0
				for _, ev := range c.waiting {
					l.Add(event.Group{ID: "a", Events: []event.Event{ev}}, func(Verdict) {
						settled++
						if elapsed := time.Since(start); elapsed != c.after {
							t.Errorf("settled after %v, want %v", elapsed, c.after)
						}
					})
				}
				time.Sleep(2 * maxBatchDelay)
				synctest.Wait()
				if settled != c.groups || len(h.entries) != 1 {
					t.Errorf("%d of %d groups were settled in %d entries, want all in 1", settled, c.groups, len(h.entries))
				}
			})
		})
	}
}

// Delayed groups keep waiting when an entry completes, and are rejected when the writer closes.
func TestDelayedGroupsKeepWaitingAfterAnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &harness{gate: make(chan struct{})}
		l := New(1, near, h.spawn, h.commit)
		add := func(ev event.Event) *Verdict {
			v := new(Verdict)
			l.Add(event.Group{ID: "a", Events: []event.Event{ev}}, func(got Verdict) { *v = got })
			return v
		}
		first := add(&event.Accepted{})
		synctest.Wait()
		outcome := add(&event.Delivered{})
		h.gate <- struct{}{}
		synctest.Wait()
		if !first.IsDefinite() || len(h.entries) != 1 || len(h.entries[0]) != 1 {
			t.Fatalf("first verdict = %v with entries %v, want a definite verdict from one entry with one group", first, h.entries)
		}
		close(h.gate)
		time.Sleep(maxBatchDelay)
		synctest.Wait()
		if len(h.entries) != 2 || outcome.Result != state.Applied {
			t.Errorf("delayed verdict = %v with %d entries, want Applied and 2", outcome, len(h.entries))
		}
		last := add(&event.Claimed{})
		l.Close()
		if !errors.Is(last.Err, ErrNoLeader) {
			t.Errorf("verdict after Close() = %v, want ErrNoOffice", last.Err)
		}
		time.Sleep(2 * maxBatchDelay)
		synctest.Wait()
		if len(h.entries) != 2 {
			t.Error("a closed writer proposes")
		}
	})
}

// The size estimate must not be too low, because the log rejects oversized entries, nor much too high, because
// the writer would report itself busy.
func TestSizeEstimateBoundsEncodedSize(t *testing.T) {
	for _, length := range []int{8, 400} {
		a := &event.Accepted{Subject: strings.Repeat("s", 256), HeaderID: strings.Repeat("h", 256), Content: make([]byte, 5000)}
		for range 1000 {
			text := strings.Repeat("a", length)
			a.Envelope.Recipients = append(a.Envelope.Recipients, mail.Recipient{
				Address: mail.Address{Local: text, Domain: "example.com"}, Original: "rfc822;" + text})
		}
		note := &event.EntrySet{Key: "key", Value: strings.Repeat("v", event.MaxEntryValueBytes)}
		for _, e := range []event.Event{a, note} {
			g := event.Group{ID: "a", Events: []event.Event{e}}
			size := len(event.Encode(event.Entry{Groups: []event.Group{g}}))
			if n := estimateSize(g); n < size || n > 2*size {
				t.Errorf("estimateSize(%v) = %d, want 1 to 2 times the encoded size %d", e.Kind(), n, size)
			}
		}
	}
}

// With high latency, entries are pipelined, and groups that arrive within a fraction of the round trip share
// one.
func TestEntriesArePipelinedAtHighLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rtt = 80 * time.Millisecond
		var running sync.WaitGroup
		entries := 0
		var mu sync.Mutex
		w := New(1, func() time.Duration { return rtt }, func(f func()) bool { running.Go(f); return true }, func(batch []PendingGroup) {
			mu.Lock()
			entries++
			mu.Unlock()
			time.Sleep(rtt)
			for _, one := range batch {
				one.OnVerdict(Verdict{})
			}
		})
		var longest time.Duration
		for range 1000 {
			start := time.Now()
			w.Add(event.Group{Events: []event.Event{&event.Accepted{}}}, func(Verdict) {
				mu.Lock()
				defer mu.Unlock()
				longest = max(longest, time.Since(start))
			})
			time.Sleep(time.Millisecond)
		}
		running.Wait()
		time.Sleep(time.Second)
		running.Wait()
		if maxInFlight := rtt + rtt/entriesPerRoundTrip + time.Millisecond; longest > maxInFlight {
			t.Errorf("longest wait = %v, want at most %v", longest, maxInFlight)
		}
		if maxInFlight := 1000/int(rtt/entriesPerRoundTrip/time.Millisecond) + 10; entries > maxInFlight {
			t.Errorf("%d entries, want %d at most", entries, maxInFlight)
		}
	})
}
