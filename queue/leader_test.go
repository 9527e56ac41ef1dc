package queue

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/cluster/group"
	"quorumta/cluster/wire"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// eventually waits until the condition holds.
func eventually(t *testing.T, desc string, condition func() bool) {
	t.Helper()
	testenv.PollEvery(t, 2*time.Millisecond, time.Minute, desc, condition)
}

// phase returns the state of recipient n of a queued message.
func phase(t *testing.T, o *leader.Leader, id mail.MessageID, n int) state.Recipient {
	t.Helper()
	m, ok := o.Message(id)
	if !ok {
		t.Fatalf("%s is not queued", id)
	}
	return m.Recipients[n]
}

// Claims that wait while an entry is in flight share the next entry.
func TestClaimsOfManyGoroutinesShareEntries(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	const count = 50
	var ids []mail.MessageID
	for range count {
		ids = append(ids, h.submit([]byte("x\r\n"), "a@b.example"))
	}
	gate, first := make(chan struct{}), make(chan struct{}, count)
	h.faults.set(func() {
		h.faults.entries = nil
		h.faults.propose = func(_ uint16, _ event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
			first <- struct{}{}
			<-gate
			return next()
		}
	})
	var wg sync.WaitGroup
	claim := func(id mail.MessageID) {
		if _, err := o.Claim(t.Context(), id, []uint32{0}); err != nil {
			t.Error(err)
		}
	}
	wg.Go(func() { claim(ids[0]) })
	<-first
	for _, id := range ids[1:] {
		wg.Go(func() { claim(id) })
	}
	// The claims are in the overlay once their groups are waiting for the log.
	eventually(t, "all claims wait", func() bool { return len(o.Due(state.DueRow{}, time.Now(), count)) == 0 })
	close(gate)
	wg.Wait()
	h.faults.set(func() {
		if n := len(h.faults.entries); n != 2 {
			t.Errorf("%d entries for %d claims, want 2", n, count)
		}
	})
}

// PROTOCOL 18: concurrent attempts for one message are numbered before they are applied.
func TestConcurrentClaimsGetDistinctNumbers(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example", "c@d.example", "e@f.example")
	var wg sync.WaitGroup
	numbers := make([]uint32, 3)
	for i := range numbers {
		wg.Go(func() {
			c, err := o.Claim(t.Context(), id, []uint32{uint32(i)})
			if err != nil {
				t.Error(err)
			}
			numbers[i] = c.Number
		})
	}
	wg.Wait()
	slices.Sort(numbers)
	if !slices.Equal(numbers, []uint32{1, 2, 3}) {
		t.Errorf("claim numbers = %v, want [1 2 3]", numbers)
	}
}

func TestFormerLeaderCannotClaimOrSend(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example", "c@d.example")
	c, err := o.Claim(t.Context(), id, []uint32{0})
	if err != nil {
		t.Fatal(err)
	}
	h.shards.stopLeading(1)
	if err := o.CheckFence(c); !errors.Is(err, leader.ErrLeadershipLost) {
		t.Errorf("MaySend() = %v, want ErrLeadershipLost", err)
	}
	if _, err := o.Claim(t.Context(), id, []uint32{1}); !errors.Is(err, leader.ErrLeadershipLost) {
		t.Errorf("Claim() = %v, want ErrLeadershipLost", err)
	}
	if k := h.attempts.StatusForNewLeader(c.Key()); k != leader.AttemptUnsent {
		t.Errorf("attempt state after a refused MaySend() = %d, want Unsent", k)
	}
}

func TestFencingCheckRejectsStaleClaims(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example", "c@d.example")
	c, err := o.Claim(t.Context(), id, []uint32{0, 1})
	if err != nil {
		t.Fatal(err)
	}
	for _, stale := range []leader.Claim{
		{ID: id, Number: 2, Recipients: []uint32{0}},
		{ID: id, Number: 1, Recipients: []uint32{9}},
		{ID: id, Number: 1},
		{ID: "06h0gs1jkg01jze30d67", Number: 1, Recipients: []uint32{0}},
	} {
		if err := o.CheckFence(stale); !errors.Is(err, leader.ErrStale) {
			t.Errorf("MaySend(%+v) = %v, want ErrStale", stale, err)
		}
	}
	// This query tells a new leader that nothing was sent, which revokes the attempt.
	h.attempts.StatusForNewLeader(c.Key())
	if err := o.CheckFence(c); !errors.Is(err, leader.ErrStale) {
		t.Errorf("MaySend() of a revoked attempt = %v, want ErrStale", err)
	}
	if err := h.ApplyAction(t.Context(), ActionRemove, id, "op", "test"); err != nil {
		t.Fatal(err)
	}
	if err := o.CheckFence(c); !errors.Is(err, leader.ErrStale) {
		t.Errorf("MaySend() of a removed message = %v, want ErrStale", err)
	}
}

func TestCanceledClaimIsReturned(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	ctx, cancel := context.WithCancel(t.Context())
	gone := make(chan struct{})
	h.faults.set(func() {
		h.faults.propose = func(_ uint16, e event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
			if has(e, event.KindClaimed) {
				cancel()
				<-gone
			}
			return next()
		}
	})
	if _, err := o.Claim(ctx, id, []uint32{0}); !errors.Is(err, context.Canceled) {
		t.Fatalf("Claim() = %v, want context.Canceled", err)
	}
	close(gone)
	eventually(t, "it is returned", func() bool {
		return slices.Equal(h.kinds(id), []event.Kind{event.KindAccepted, event.KindClaimed, event.KindReturned})
	})
	waitDue(t, o, 1)
}

// claimFor commits a claim on behalf of the process p.
func (h *testQueue) claimFor(o *leader.Leader, p event.Process, id mail.MessageID) {
	h.t.Helper()
	claimed := &event.Claimed{Number: 1, Recipients: []uint32{0}, By: p}
	if v := h.shards.Propose(h.t.Context(), 1, event.Group{ID: id, Events: []event.Event{claimed}}); !v.Result.OK() {
		h.t.Fatalf("Propose(Claimed) = %+v, want OK", v)
	}
}

// settler returns an active leader like o that runs no background tasks.
func (h *testQueue) settler(o *leader.Leader) *leader.Leader {
	s := leader.New(h.Queue.leaderOptions, o.Shard(), o.Term())
	h.t.Cleanup(s.End)
	return s
}

// PROTOCOL 33, case by case.
func TestLeaderResolvesClaimsOfOtherProcesses(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	remote := event.Process{Node: "n2", Boot: 7}
	resp := func(boot uint64, k ...leader.AttemptStatus) func(string, string, []byte) ([]byte, error) {
		return func(node, method string, request []byte) ([]byte, error) {
			if node != "n2" || method != leader.AttemptsMethod {
				return nil, wire.ErrUnreachable
			}
			return json.Marshal(leader.AttemptsResponse{Boot: boot, Statuses: k})
		}
	}
	for _, c := range []struct {
		name    string
		call    func(string, string, []byte) ([]byte, error)
		hold    bool
		ends    event.Kind
		timeout time.Duration
	}{
		{"not sent", resp(7, leader.AttemptUnsent), false, event.KindReturned, 0},
		{"sent, and nobody reports it", resp(7, leader.AttemptLost), false, event.KindInDoubt, 0},
		{"another boot", resp(8), false, event.KindInDoubt, 0},
		{"another boot, doubts are held", resp(8), true, event.KindInDoubt, 0},
		{"silence", nil, false, event.KindInDoubt, time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := open(t, 1, Options{HoldInDoubt: c.hold})
			o := h.awaitLeader()
			id := h.submit([]byte("x\r\n"), "a@b.example")
			h.faults.set(func() { h.faults.call = c.call })
			h.claimFor(o, remote, id)
			start := time.Now()
			s := h.settler(o)
			eventually(t, "settled", func() bool {
				s.ResolveOrphanedClaims(t.Context())
				return phase(t, o, id, 0).Phase == state.Pending
			})
			if elapsed := time.Since(start); elapsed < c.timeout {
				t.Errorf("the claim was settled after %v, want at least %v", elapsed, c.timeout)
			}
			if k := h.kinds(id); k[len(k)-1] != c.ends {
				t.Errorf("history = %v, want it to end in %v", k, c.ends)
			}
			if m, _ := o.Message(id); m.Held != c.hold {
				t.Errorf("Held = %v, want %v", m.Held, c.hold)
			}
		})
	}
}

// PROTOCOL 33: an attempt that is waiting for its final reply is left alone while its process responds.
func TestAWaitingProcessIsLeftAlone(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	h.faults.set(func() {
		h.faults.call = func(string, string, []byte) ([]byte, error) {
			return json.Marshal(leader.AttemptsResponse{Boot: 7, Statuses: []leader.AttemptStatus{leader.AttemptAwaitingOutcome}})
		}
	})
	h.claimFor(o, event.Process{Node: "n2", Boot: 7}, id)
	if wait := h.settler(o).ResolveOrphanedClaims(t.Context()); wait != time.Second {
		t.Errorf("ResolveOrphanedClaims() = %v, want 1s", wait)
	}
	if phase(t, o, id, 0).Phase != state.InFlight {
		t.Error("the recipient is no longer in flight")
	}
	// The process reports the outcome itself, through the current leader.
	err := h.CommitOutcome(t.Context(), Outcome{ID: id, Events: []event.Event{
		&event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Number: 1}}}})
	if _, open := o.Message(id); err != nil || open {
		t.Errorf("Resolve() = %v, want nil and a completed message", err)
	}
}

// A claim by this process without a running attempt is returned.
func TestAnOrphanedClaimIsReturned(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	h.claimFor(o, h.self, id)
	h.settler(o).ResolveOrphanedClaims(t.Context())
	waitDue(t, o, 1)
}

// A settlement that fails to commit is retried promptly, not at the next periodic check.
func TestFailedSettlementIsRetriedPromptly(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	h.claimFor(o, h.self, id)
	h.faults.set(func() {
		h.faults.propose = func(uint16, event.Entry, func() ([]group.Result, error)) ([]group.Result, error) {
			return nil, group.ErrNotLeader
		}
	})
	if wait := h.settler(o).ResolveOrphanedClaims(t.Context()); wait > 100*time.Millisecond {
		t.Errorf("ResolveOrphanedClaims() = %v, want at most 100ms", wait)
	}
}

func TestAttemptStatesAreReportedToNewLeader(t *testing.T) {
	h := open(t, 1, Options{})
	sent, unsent := leader.Claim{ID: "a", Number: 1}, leader.Claim{ID: "a", Number: 2}
	h.attempts.Begin(sent.Key(), []uint32{0})
	h.attempts.Begin(unsent.Key(), []uint32{1})
	h.attempts.RecordFinalDot(sent.Key())
	req := leader.AttemptsRequest{Boot: h.self.Boot, Attempts: []leader.AttemptRef{{ID: "a", Number: 1}, {ID: "a", Number: 2}, {ID: "b", Number: 1}}}
	k, err := h.serveAttempts(t.Context(), req)
	if want := []leader.AttemptStatus{leader.AttemptAwaitingOutcome, leader.AttemptUnsent, leader.AttemptUnsent}; err != nil ||
		!slices.Equal(k.Statuses, want) {
		t.Errorf("serveAttempts() = %v, %v, want %v", k.Statuses, err, want)
	}
	req.Boot++
	if k, err = h.serveAttempts(t.Context(), req); err != nil || k.Boot != h.self.Boot || k.Statuses != nil {
		t.Errorf("serveAttempts() for another boot = %+v, %v, want this boot and no attempts", k, err)
	}
}

// PROTOCOL 13: damaged content is held, never sent and never bounced.
func TestDamagedContentIsHeld(t *testing.T) {
	for _, parts := range []uint32{0, 1} {
		h := open(t, 1, Options{})
		o := h.awaitLeader()
		id, s := h.newMessageID(1), h.nextSubmitter()
		a := &event.Accepted{ID: id, Submitter: s, Envelope: submission("a@b.example").Envelope, Size: 3, Parts: parts, Digest: event.Digest{Sum: [32]byte{1}}}
		if parts == 0 {
			a.Content = []byte("abc")
		} else {
			part := &event.BodyPart{Submitter: s, Content: []byte("abc")}
			h.shards.Propose(t.Context(), 1, event.Group{ID: id, Events: []event.Event{part}})
		}
		if v := h.shards.Propose(t.Context(), 1, event.Group{ID: id, Events: []event.Event{a}}); !v.Result.OK() {
			t.Fatalf("Propose(Accepted) = %+v, want OK", v)
		}
		r, _, err := o.Content(id)
		if parts > 0 && err == nil {
			var b []byte
			b, err = io.ReadAll(r)
			if len(b) != 0 {
				t.Errorf("Content() returned damaged data: %q", b)
			}
		}
		if !errors.Is(err, leader.ErrDamaged) {
			t.Errorf("Content() with %d parts = %v, want ErrDamaged", parts, err)
		}
		eventually(t, "held", func() bool { m, ok := o.Message(id); return ok && m.Held })
	}
}

func TestContentOfUnknownMessageIsNotFound(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	if _, _, err := o.Content(h.newMessageID(1)); !errors.Is(err, leader.ErrNotFound) {
		t.Errorf("Content() = %v, want ErrNotFound", err)
	}
}

func TestResolveRetriesUntilCommitted(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	c, err := o.Claim(t.Context(), id, []uint32{0})
	if err != nil {
		t.Fatal(err)
	}
	errs := []error{group.ErrNotLeader, group.ErrUnknownOutcome, group.ErrStopped}
	var tries atomic.Int32
	h.faults.set(func() {
		h.faults.propose = func(_ uint16, _ event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
			if n := int(tries.Add(1)); n <= len(errs) {
				return nil, errs[n-1]
			}
			return next()
		}
	})
	delivered := Outcome{ID: id, Events: []event.Event{&event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Number: c.Number}}}}
	if err := h.CommitOutcome(t.Context(), delivered); err != nil {
		t.Fatal(err)
	}
	if err := h.CommitOutcome(t.Context(), delivered); err != nil {
		t.Errorf("repeated Resolve() = %v, want nil", err)
	}
	if _, open := o.Message(id); open || h.attempts.Len() != 0 {
		t.Error("the outcome was not committed: the message or its attempt remains")
	}
}

func TestAnOutcomeThatCannotBeRecordedIsLost(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	c, err := o.Claim(t.Context(), id, []uint32{0})
	if err != nil {
		t.Fatal(err)
	}
	if err := o.CheckFence(c); err != nil {
		t.Fatal(err)
	}
	h.faults.set(func() {
		h.faults.propose = func(uint16, event.Entry, func() ([]group.Result, error)) ([]group.Result, error) {
			return nil, group.ErrNotLeader
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	err = h.CommitOutcome(ctx, Outcome{ID: id, Events: []event.Event{&event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Number: c.Number}}}})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Resolve() = %v, want DeadlineExceeded", err)
	}
	if k := h.attempts.StatusForNewLeader(c.Key()); k != leader.AttemptLost {
		t.Errorf("attempt state = %d, want Lost", k)
	}
}

// PROTOCOL 20: an untrusted clock causes neither expiry nor delay warnings.
func TestUntrustedClockPreventsExpiry(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	eventually(t, "the clock is compared for the first time", h.clock.Estimator.HasCompared)
	h.clock.Estimator.Compare([]time.Duration{time.Hour, time.Hour}, 3)
	if h.IsClockTrusted() {
		t.Fatal("ClockTrusted() = true, want false")
	}
	id := h.submit([]byte("x\r\n"), "a@b.example")
	c, err := o.Claim(t.Context(), id, []uint32{0})
	if err != nil {
		t.Fatal(err)
	}
	err = h.CommitOutcome(t.Context(), Outcome{ID: id, Events: []event.Event{
		&event.Expired{Recipients: []uint32{0}, Attempt: event.Attempt{Number: c.Number}, Error: event.ErrorConnect},
		&event.Warned{Recipients: []uint32{0}, Step: 1},
	}, Report: &event.Accepted{Envelope: submission("from@a.example").Envelope, Content: []byte("x")}})
	if err != nil {
		t.Fatal(err)
	}
	if r := phase(t, o, id, 0); r.Phase != state.Pending || r.WarningCount != 0 || h.total() != 1 {
		t.Errorf("recipient = %+v, want pending, not warned, and no DSN", r)
	}
	if err := h.CommitOutcome(t.Context(), Outcome{ID: id, Events: []event.Event{&event.Warned{Recipients: []uint32{0}, Step: 1}}}); err != nil {
		t.Error(err)
	}
	if r := phase(t, o, id, 0); r.WarningCount != 0 {
		t.Error("a delay warning was recorded despite the untrusted clock")
	}
}

// If a DSN is postponed, the failures that it covers are postponed too.
func TestUntrustedClockPostponesFailuresWithTheirDSN(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	eventually(t, "the clock is compared for the first time", h.clock.Estimator.HasCompared)
	h.clock.Estimator.Compare([]time.Duration{time.Hour, time.Hour}, 3)
	for reported, want := range map[bool]state.Phase{true: state.Pending, false: state.Failed} {
		id := h.submit([]byte("x\r\n"), "a@b.example", "b@b.example")
		c, err := o.Claim(t.Context(), id, []uint32{0, 1})
		if err != nil {
			t.Fatal(err)
		}
		outcome := Outcome{ID: id, Events: []event.Event{
			&event.Failed{Recipients: []uint32{0}, Attempt: event.Attempt{Number: c.Number}},
			&event.Expired{Recipients: []uint32{1}, Attempt: event.Attempt{Number: c.Number}, Error: event.ErrorConnect},
		}}
		if reported {
			outcome.Report = &event.Accepted{Envelope: submission("from@a.example").Envelope, Content: []byte("x")}
		}
		if err := h.CommitOutcome(t.Context(), outcome); err != nil {
			t.Fatal(err)
		}
		if r := phase(t, o, id, 0); r.Phase != want {
			t.Errorf("with DSN %t: the failed recipient is %v, want %v", reported, r.Phase, want)
		}
		if r := phase(t, o, id, 1); r.Phase != state.Pending {
			t.Errorf("with DSN %t: the expired recipient is %v, want pending", reported, r.Phase)
		}
	}
}

func TestInvalidOutcomesAreRejected(t *testing.T) {
	h := open(t, 1, Options{})
	h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	if err := h.CommitOutcome(t.Context(), Outcome{ID: id, Events: []event.Event{&event.Delivered{Recipients: []uint32{7}}}}); err == nil {
		t.Error("Resolve() for a nonexistent recipient succeeded, want an error")
	}
	large := &event.Accepted{Content: make([]byte, event.MaxPartBytes+1)}
	if err := h.CommitOutcome(t.Context(), Outcome{ID: id, Report: large}); err == nil {
		t.Error("Resolve() with an oversized DSN succeeded, want an error")
	}
}

func TestUnfinishedUploadsAreSweptAndHistoryPruned(t *testing.T) {
	h := open(t, 1, Options{UploadTimeout: 100 * time.Millisecond})
	o := h.awaitLeader()
	u, err := h.Begin(t.Context(), nil, nil, received)
	if err != nil {
		t.Fatal(err)
	}
	defer u.Abort()
	if _, err := u.Write(make([]byte, 2*event.MaxPartBytes)); err != nil {
		t.Fatal(err)
	}
	uploads := func() uint64 {
		var n state.Counts
		_ = h.shards.View(o.Shard(), func(r state.Reader) { n = state.ReadCounts(r) })
		return n.Uploads
	}
	eventually(t, "swept", func() bool { return uploads() == 0 })
	pruned := func(now time.Time) int {
		events := o.ExpiryEvents(now)
		return len(slices.DeleteFunc(events, func(ev event.Event) bool { return ev.Kind() != event.KindPruned }))
	}

	id := h.submit([]byte("x\r\n"), "a@b.example")
	if err := h.ApplyAction(t.Context(), ActionRemove, id, "op", ""); err != nil {
		t.Fatal(err)
	}
	if n := pruned(h.clock.Now().Add(time.Minute)); n != 0 {
		t.Errorf("%d days are pruned too early", n)
	}
	if n := pruned(h.clock.Now().Add(72 * time.Hour)); n != 1 {
		t.Errorf("%d days are pruned after three days, want 1", n)
	}
}
