package group

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// memStore is an in-memory uint64Store.
type memStore map[string]uint64

func (s memStore) SetUint64(key []byte, value uint64) error { s[string(key)] = value; return nil }

func (s memStore) GetUint64(key []byte) (uint64, error) {
	v, ok := s[string(key)]
	if !ok {
		return 0, errors.New("not found")
	}
	return v, nil
}

// voter is a timeoutVoter that records the timeout applied to it.
type voter struct {
	term    uint64
	promise *timeoutPromise
	waits   time.Duration
}

func (v *voter) Term() (uint64, error) { return v.term, nil }

func (v *voter) ApplyTimeout() { v.waits = v.promise.Timeout() }

// A follower accepts the latest request from the leader of its term, and remembers it after a restart.
func TestPromiseAcceptsLatestRequestAndPersists(t *testing.T) {
	store := memStore{}
	p, err := openTimeoutPromise(store, time.Second)
	if err != nil || p.Timeout() != time.Second {
		t.Fatalf("Open() = %v with Timeout() = %v, want nil and 1s", err, p.Timeout())
	}
	v := &voter{term: 5, promise: p}
	for _, c := range []struct {
		timeoutRequest
		late   bool
		stored time.Duration
	}{
		{timeoutRequest{5, 1, 2 * time.Second}, false, 2 * time.Second},
		{timeoutRequest{5, 1, 2 * time.Second}, false, 2 * time.Second},
		{timeoutRequest{5, 3, 5 * time.Second}, false, 5 * time.Second},
		{timeoutRequest{5, 2, time.Second}, true, 5 * time.Second}, // delayed and superseded
		{timeoutRequest{4, 9, time.Second}, true, 5 * time.Second},
		{timeoutRequest{6, 1, time.Second}, true, 5 * time.Second}, // a term that the follower has not seen
		{timeoutRequest{5, 4, time.Millisecond}, false, time.Second},
		{timeoutRequest{5, 5, 3 * time.Second}, false, 3 * time.Second},
	} {
		b := c.encode()
		if !isTimeoutRequest(b) {
			t.Fatalf("IsRequest(%+v) = false, want true", c.timeoutRequest)
		}
		if err := p.Handle(t.Context(), v, b); errors.Is(err, errStaleTimeoutRequest) != c.late || p.Timeout() != c.stored || v.waits != c.stored {
			t.Errorf("Handle(%+v) = %v with Timeout() = %s and timeout %s, want late = %t and %s",
				c.timeoutRequest, err, p.Timeout(), v.waits, c.late, c.stored)
		}
	}
	again, err := openTimeoutPromise(store, time.Second)
	if err != nil || again.Timeout() != 3*time.Second {
		t.Errorf("Timeout() after a restart = %s, %v, want 3s", again.Timeout(), err)
	}
}

// closingVoter is closed while its promise is being stored.
type closingVoter struct {
	voter
	memStore
	closed bool
}

func (c *closingVoter) SetUint64(key []byte, value uint64) error {
	c.closed = true
	return c.memStore.SetUint64(key, value)
}

func (c *closingVoter) Term() (uint64, error) {
	if c.closed {
		return 0, errors.New("closed")
	}
	return c.voter.Term()
}

// A replica that is closed while storing a promise does not confirm it, because it may have been reopened with
// the old timeout.
func TestAClosedReplicaPromisesNothing(t *testing.T) {
	c := &closingVoter{term: 5, memStore: memStore{}}
	p, err := openTimeoutPromise(c, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	c.promise = p
	if p.Handle(t.Context(), c, timeoutRequest{5, 1, 5 * time.Second}.encode()) == nil {
		t.Error("Handle() on a closed replica succeeded, want an error")
	}
}

// stalledStore blocks writes until well is closed.
type stalledStore struct {
	memStore
	healthy chan struct{}
}

func (h stalledStore) SetUint64(key []byte, value uint64) error {
	<-h.healthy
	return h.memStore.SetUint64(key, value)
}

// Requests do not pile up behind a stalled disk.
func TestRequestTimesOutBehindHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := stalledStore{memStore{}, make(chan struct{})}
		p, err := openTimeoutPromise(h, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		v := &voter{term: 5, promise: p}
		first := make(chan error, 1)
		go func() { first <- p.Handle(t.Context(), v, timeoutRequest{5, 1, 5 * time.Second}.encode()) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := p.Handle(ctx, v, timeoutRequest{5, 2, 5 * time.Second}.encode()); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Handle() = %v, want DeadlineExceeded", err)
		}
		close(h.healthy)
		if err := <-first; err != nil {
			t.Error(err)
		}
	})
}

// fakeLease records the timeout and request that it is given.
type fakeLease struct {
	agreed  time.Duration
	request uint64
}

func (l *fakeLease) Lengthen(_ uint64, _ raft.ServerID, d time.Duration, request uint64) {
	l.agreed, l.request = d, request
}

func (l *fakeLease) Shorten(d time.Duration) { l.agreed = min(l.agreed, d) }

func (l *fakeLease) Agreed(uint64, raft.ServerID) uint64 { return l.request }

// A leader never relies on a longer timeout than its follower uses. It shortens its lease before requesting
// less, and lengthens it only after the follower has agreed. A superseded response is ignored.
func TestLeaderCountsOnWhatIsKept(t *testing.T) {
	store := memStore{}
	p, _ := openTimeoutPromise(store, time.Second)
	v := &voter{term: 5, promise: p}
	lease := &fakeLease{}
	between := func() {}
	fails := false
	check := func(phase string) {
		t.Helper()
		if lease.agreed > v.waits {
			t.Errorf("%s: the lease relies on %s, but the follower waits only %s", phase, lease.agreed, v.waits)
		}
	}
	l := newTimeoutRequester(lease, func(_ context.Context, _ string, b []byte) ([]byte, error) {
		check("before it is asked")
		err := p.Handle(t.Context(), v, b)
		check("when it has agreed")
		between()
		if fails {
			return nil, errors.New("the answer is lost")
		}
		return nil, err
	}, time.Second)
	query := func(length time.Duration) {
		l.SetWanted(5, length)
		check("when it is wanted")
		l.Request(t.Context(), "n2/i")
		check("at the end")
	}
	query(2 * time.Second)
	if lease.agreed != 2*time.Second {
		t.Errorf("the lease relies on %s, want 2s", lease.agreed)
	}
	if query(time.Second); v.waits != time.Second {
		t.Errorf("the follower waits %s, want 1s", v.waits)
	}
	fails = true
	query(5 * time.Second)
	if lease.agreed != time.Second {
		t.Errorf("without a response the lease relies on %s, want 1s", lease.agreed)
	}
	fails = false
	between = func() { l.SetWanted(5, 1500*time.Millisecond) }
	query(3 * time.Second)
	if lease.agreed != time.Second {
		t.Errorf("after a superseded response the lease relies on %s, want 1s", lease.agreed)
	}
	between = func() {}
	l.Request(t.Context(), "n2/i")
	if lease.agreed != 1500*time.Millisecond || v.waits != lease.agreed {
		t.Errorf("the lease relies on %s and the follower waits %s, want 1.5s for both", lease.agreed, v.waits)
	}
}

// The timeout grows at once, shrinks after a minute in which less was enough, and stays within its limits.
func TestTimeoutGrowsAtOnceAndShrinksSlowly(t *testing.T) {
	start := time.Now()
	p := timeoutEstimator{Min: time.Second, Max: MaxTimeout}
	p.Reset(start, time.Second)
	for _, c := range []struct {
		at      time.Duration
		latency time.Duration
		want    time.Duration
	}{
		{0, 0, time.Second},
		{1, 100 * time.Millisecond, time.Second},
		{2, 205 * time.Millisecond, 2 * time.Second}, // 100 ms each way
		{3, time.Millisecond, 2 * time.Second},
		{40, 150 * time.Millisecond, 2 * time.Second},
		{61, time.Millisecond, 2 * time.Second},
		{62, time.Millisecond, 1500 * time.Millisecond},
		{122, time.Millisecond, time.Second},
		{123, 10 * time.Second, 5 * time.Second},
	} {
		if got := p.Update(start.Add(c.at*time.Second), c.latency); got != c.want {
			t.Errorf("at %d s, Next(%s) = %s, want %s", c.at, c.latency, got, c.want)
		}
	}
	fixed := timeoutEstimator{Min: 3 * time.Second, Max: 3 * time.Second}
	fixed.Reset(start, 5*time.Second)
	for _, d := range []time.Duration{0, time.Second} {
		if got := fixed.Update(start, d); got != 3*time.Second {
			t.Errorf("Next() with a fixed timeout = %s, want 3s", got)
		}
	}
}
