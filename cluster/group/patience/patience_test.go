package patience

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// shelf is a stable store.
type shelf map[string]uint64

func (s shelf) SetUint64(key []byte, value uint64) error { s[string(key)] = value; return nil }

func (s shelf) GetUint64(key []byte) (uint64, error) {
	v, ok := s[string(key)]
	if !ok {
		return 0, errors.New("not found")
	}
	return v, nil
}

// voter is in a term, and notes for how long it waits.
type voter struct {
	term    uint64
	promise *Promise
	waits   time.Duration
}

func (v *voter) Term() (uint64, error) { return v.term, nil }

func (v *voter) Wait() { v.waits = v.promise.Kept() }

// A follower agrees to what the leader of its term has asked last, and knows that after a
// restart.
func TestPromise(t *testing.T) {
	store := shelf{}
	p, err := Open(store, time.Second)
	if err != nil || p.Kept() != time.Second {
		t.Fatal(p.Kept(), err)
	}
	v := &voter{term: 5, promise: p}
	for _, c := range []struct {
		request
		late bool
		kept time.Duration
	}{
		{request{5, 1, 2 * time.Second}, false, 2 * time.Second},
		{request{5, 1, 2 * time.Second}, false, 2 * time.Second},
		{request{5, 3, 5 * time.Second}, false, 5 * time.Second},
		{request{5, 2, time.Second}, true, 5 * time.Second}, // overtaken on its way
		{request{4, 9, time.Second}, true, 5 * time.Second},
		{request{6, 1, time.Second}, true, 5 * time.Second}, // it has not heard of the term
		{request{5, 4, time.Millisecond}, false, time.Second},
		{request{5, 5, 3 * time.Second}, false, 3 * time.Second},
	} {
		b := c.encode()
		if !Concerns(b) {
			t.Fatalf("%+v is not known as one", c.request)
		}
		if err := p.Handle(t.Context(), v, b); errors.Is(err, ErrLate) != c.late || p.Kept() != c.kept || v.waits != c.kept {
			t.Errorf("%+v: %v, keeps %s, waits %s", c.request, err, p.Kept(), v.waits)
		}
	}
	again, err := Open(store, time.Second)
	if err != nil || again.Kept() != 3*time.Second {
		t.Errorf("after a restart it keeps %s, %v", again.Kept(), err)
	}
}

// closing is a voter that is closed while its promise is noted.
type closing struct {
	voter
	shelf
	closed bool
}

func (c *closing) SetUint64(key []byte, value uint64) error {
	c.closed = true
	return c.shelf.SetUint64(key, value)
}

func (c *closing) Term() (uint64, error) {
	if c.closed {
		return 0, errors.New("closed")
	}
	return c.voter.Term()
}

// A replica that is closed while it notes a promise does not say that it keeps it: the next
// opening may have begun with the patience of before.
func TestAClosedReplicaPromisesNothing(t *testing.T) {
	c := &closing{voter: voter{term: 5}, shelf: shelf{}}
	p, err := Open(c, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	c.promise = p
	if p.Handle(t.Context(), c, request{5, 1, 5 * time.Second}.encode()) == nil {
		t.Error("it promises")
	}
}

// hung is a store that writes nothing until it is closed.
type hung struct {
	shelf
	well chan struct{}
}

func (h hung) SetUint64(key []byte, value uint64) error {
	<-h.well
	return h.shelf.SetUint64(key, value)
}

// Requests do not pile up behind a disk that hangs.
func TestNobodyWaitsLongForAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hung{shelf{}, make(chan struct{})}
		p, err := Open(h, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		v := &voter{term: 5, promise: p}
		first := make(chan error, 1)
		go func() { first <- p.Handle(t.Context(), v, request{5, 1, 5 * time.Second}.encode()) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := p.Handle(ctx, v, request{5, 2, 5 * time.Second}.encode()); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		close(h.well)
		if err := <-first; err != nil {
			t.Error(err)
		}
	})
}

// ledger is a lease that notes what it is told.
type ledger struct {
	agreed  time.Duration
	request uint64
}

func (l *ledger) Lengthen(_ uint64, _ raft.ServerID, d time.Duration, request uint64) {
	l.agreed, l.request = d, request
}

func (l *ledger) Shorten(d time.Duration) { l.agreed = min(l.agreed, d) }

func (l *ledger) Agreed(uint64, raft.ServerID) uint64 { return l.request }

// At no moment does a leader count on more than the follower keeps: it has let go before
// the follower hears of less, and counts on more only once that has agreed. An answer that
// comes after less is wanted counts for nothing.
func TestLeaderCountsOnWhatIsKept(t *testing.T) {
	store := shelf{}
	p, _ := Open(store, time.Second)
	v := &voter{term: 5, promise: p}
	lease := &ledger{}
	between := func() {}
	fails := false
	check := func(when string) {
		t.Helper()
		if lease.agreed > v.waits {
			t.Errorf("%s: the lease counts on %s, and the follower waits for %s", when, lease.agreed, v.waits)
		}
	}
	l := NewLeader(lease, func(_ context.Context, _ string, b []byte) ([]byte, error) {
		check("before it is asked")
		err := p.Handle(t.Context(), v, b)
		check("when it has agreed")
		between()
		if fails {
			return nil, errors.New("the answer is lost")
		}
		return nil, err
	}, time.Second)
	ask := func(length time.Duration) {
		l.Want(5, length)
		check("when it is wanted")
		l.Request(t.Context(), "n2/i")
		check("at the end")
	}
	ask(2 * time.Second)
	if lease.agreed != 2*time.Second {
		t.Errorf("the lease counts on %s", lease.agreed)
	}
	if ask(time.Second); v.waits != time.Second {
		t.Errorf("the follower still waits for %s", v.waits)
	}
	fails = true
	ask(5 * time.Second)
	if lease.agreed != time.Second {
		t.Errorf("without an answer the lease counts on %s", lease.agreed)
	}
	fails = false
	between = func() { l.Want(5, 1500*time.Millisecond) }
	ask(3 * time.Second)
	if lease.agreed != time.Second {
		t.Errorf("an answer that is overtaken has the lease count on %s", lease.agreed)
	}
	between = func() {}
	l.Request(t.Context(), "n2/i")
	if lease.agreed != 1500*time.Millisecond || v.waits != lease.agreed {
		t.Errorf("the lease counts on %s, and the follower waits for %s", lease.agreed, v.waits)
	}
}

// Patience grows at once, shrinks after a minute in which less was enough, and stays within
// its bounds.
func TestPace(t *testing.T) {
	start := time.Now()
	p := Pace{Least: time.Second, Most: Most}
	p.Begin(start, time.Second)
	for _, c := range []struct {
		at       time.Duration
		distance time.Duration
		want     time.Duration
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
		if got := p.Next(start.Add(c.at*time.Second), c.distance); got != c.want {
			t.Errorf("after %d s, %s away: %s, not %s", c.at, c.distance, got, c.want)
		}
	}
	fixed := Pace{Least: 3 * time.Second, Most: 3 * time.Second}
	fixed.Begin(start, 5*time.Second)
	for _, d := range []time.Duration{0, time.Second} {
		if got := fixed.Next(start, d); got != 3*time.Second {
			t.Errorf("what an operator has set becomes %s", got)
		}
	}
}
