package failures

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

var bad = mail.Reply{Text: "connection refused"}

// cluster is a set of Tables connected in memory.
type cluster struct {
	mu    sync.Mutex
	books map[string]*Table
	cut   map[string]bool
}

func (c *cluster) join(t *testing.T, name string) *Table {
	b := New(Options{
		Name: name,
		OtherMembers: func() []string {
			c.mu.Lock()
			defer c.mu.Unlock()
			var others []string
			for other := range c.books {
				if other != name {
					others = append(others, other)
				}
			}
			return others
		},
		Send: func(ctx context.Context, member string, batch Batch) (Batch, error) {
			c.mu.Lock()
			to := c.books[member]
			cut := c.cut[member] || c.cut[name]
			c.mu.Unlock()
			if cut {
				return Batch{}, errors.New("unreachable")
			}
			return to.HandleBatch(ctx, batch)
		},
	})
	c.mu.Lock()
	c.books[name] = b
	c.mu.Unlock()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		b.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return b
}

// This includes a node that starts later.
func TestFailuresAndRecoveryReachAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{books: map[string]*Table{}, cut: map[string]bool{}}
		a, b := c.join(t, "a"), c.join(t, "b")
		h := HostKey("mx.far.example", "192.0.2.1:25")
		first := time.Now()
		a.RecordFailure("", h, event.ErrorRefused, bad)
		a.SetNextRetry([]Key{h}, first.Add(time.Hour), false)
		time.Sleep(time.Second)
		got, ok := b.Get(h)
		if !ok || !got.First.Equal(first) || !got.Next.Equal(first.Add(time.Hour)) || got.Kind != event.ErrorRefused || got.Reply != bad || got.Node != "a" {
			t.Fatalf("Get() on another node = %+v, %v, want the failure that node a recorded", got, ok)
		}
		b.RecordFailure("", h, event.ErrorConnectTimeout, bad) // First must not change
		late := c.join(t, "c")
		time.Sleep(time.Second)
		for name, x := range map[string]*Table{"a": a, "b": b, "c": late} {
			if got, ok := x.Get(h); !ok || !got.First.Equal(first) || got.Kind != event.ErrorConnectTimeout {
				t.Errorf("%s: Get() = %+v, %v, want the original First and the latest Kind", name, got, ok)
			}
		}
		var mu sync.Mutex
		back := map[string][]Key{}
		for name, x := range map[string]*Table{"a": a, "b": b, "c": late} {
			x.OnRecovery(func(keys []Key) {
				mu.Lock()
				defer mu.Unlock()
				back[name] = append(back[name], keys...)
			})
		}
		other := HostKey("mx2.far.example", "192.0.2.2:25")
		late.RecordSuccess(h, []Key{h, other})
		late.RecordSuccess(h, []Key{h, other}) // already recovered, so this has no effect
		time.Sleep(time.Second)
		mu.Lock()
		defer mu.Unlock()
		for name, x := range c.books {
			if _, ok := x.Get(h); ok || x.Len() != 0 || !slices.Equal(back[name], []Key{h, other}) {
				t.Errorf("%s: failing = %v, OnBack got %v, want false and both keys once", name, ok, back[name])
			}
		}
	})
}

func TestStaleUpdatesAreIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(Options{Name: "b"})
		h := HostKey("mx", "192.0.2.1:25")
		b.RecordFailure("", h, event.ErrorRefused, bad)
		old, _ := b.Get(h)
		time.Sleep(time.Second)
		b.RecordSuccess(h, []Key{h})
		if _, err := b.HandleBatch(t.Context(), Batch{Entries: []Entry{{Key: h, Failure: old}}}); err != nil {
			t.Fatal(err)
		}
		if _, ok := b.Get(h); ok {
			t.Error("a stale update restored the failure")
		}
		time.Sleep(time.Second)
		old.First, old.Last = time.Now(), time.Now()
		_, _ = b.HandleBatch(t.Context(), Batch{Entries: []Entry{{Key: h, Failure: old}}})
		if got, ok := b.Get(h); !ok || !got.First.Equal(old.First) {
			t.Error("a newer failure was not adopted")
		}
	})
}

func TestInitialFetchRetriesUntilAPeerResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{books: map[string]*Table{}, cut: map[string]bool{"b": true}}
		a := c.join(t, "a")
		h := HostKey("mx", "192.0.2.1:25")
		a.RecordFailure("", h, event.ErrorRefused, bad)
		b := c.join(t, "b")
		time.Sleep(11 * time.Second)
		if _, ok := b.Get(h); ok {
			t.Fatal("a partitioned node received the failure")
		}
		c.mu.Lock()
		c.cut["b"] = false
		c.mu.Unlock()
		time.Sleep(syncRetryDelay)
		if _, ok := b.Get(h); !ok {
			t.Error("the failure was not fetched after the partition healed")
		}
	})
}

func TestTogetherFailsOnlyIfAllKeysFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(Options{Name: "b"})
		one, two := HostKey("one", "192.0.2.1:25"), HostKey("two", "192.0.2.2:25")
		begin := time.Now()
		b.RecordFailure("", one, event.ErrorRefused, bad)
		b.SetNextRetry([]Key{one}, begin.Add(4*time.Hour), true)
		if _, ok := b.CombinedFailure("", []Key{one, two}); ok {
			t.Error("Combined() reports a failure although one key is not failing")
		}
		time.Sleep(time.Hour)
		b.RecordFailure("", two, event.ErrorConnectTimeout, bad)
		b.SetNextRetry([]Key{two, HostKey("unknown", "")}, begin.Add(3*time.Hour), false)
		f, ok := b.CombinedFailure("", []Key{one, two})
		if !ok || !f.First.Equal(begin.Add(time.Hour)) || !f.Next.Equal(begin.Add(3*time.Hour)) || f.PastCutoff || f.Kind != event.ErrorConnectTimeout {
			t.Errorf("Combined() = %+v, %v, want the latest First, the earliest Next with its Kind, and not Past", f, ok)
		}
		if _, ok := b.CombinedFailure("", nil); ok {
			t.Error("Combined(nil) reports a failure")
		}
	})
}

func TestTableExpiresAndEvictsEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(Options{Name: "b"})
		b.SetTTL(time.Hour)
		first := AddressKey("a@far.example", "s@corp.example")
		b.RecordFailure("", first, event.ErrorRecipient, mail.Reply{Code: 450, Text: string(make([]byte, 1000))})
		if got, _ := b.Get(first); len(got.Reply.Text) != maxTextBytes {
			t.Errorf("stored reply has %d bytes, want maxText", len(got.Reply.Text))
		}
		time.Sleep(59 * time.Minute)
		if _, ok := b.Get(first); !ok {
			t.Error("the entry expired too early")
		}
		time.Sleep(time.Minute)
		if _, ok := b.Get(first); ok {
			t.Error("the entry did not expire")
		}
		for i := range maxEntries + 10 {
			b.RecordFailure("", HostKey(fmt.Sprint(i), "192.0.2.1:25"), event.ErrorRefused, bad)
			if i%1000 == 0 {
				time.Sleep(time.Millisecond)
			}
		}
		if n := b.Len(); n > maxEntries || n < maxEntries/4 {
			t.Errorf("Len() = %d, want between a quarter of maxEntries and maxEntries", n)
		}
		if _, ok := b.Get(HostKey(fmt.Sprint(maxEntries+9), "192.0.2.1:25")); !ok {
			t.Error("the newest entry was evicted")
		}
	})
}

func TestNamedPrefersAddressWithMatchingReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(Options{Name: "n1"})
		refused := func(port string) mail.Reply { return mail.Reply{Text: "dial tcp 192.0.2.1:" + port + ": refused"} }
		busy := mail.Reply{Code: 421, Text: "busy"}
		b.RecordFailure("", HostKey("mx", "192.0.2.1:587"), event.ErrorGreeting, busy)
		b.RecordFailure("", HostKey("mx", "192.0.2.1:588"), event.ErrorGreeting, busy)
		for _, port := range []string{"25", "26"} {
			b.RecordFailure("", HostKey("mx", "192.0.2.1:"+port), event.ErrorRefused, refused(port))
			b.RecordFailure("", NameKey("mx"), event.ErrorRefused, refused(port))
			time.Sleep(time.Second)
		}
		for reply, want := range map[mail.Reply]string{
			refused("25"): "mx 192.0.2.1:25", refused("26"): "mx 192.0.2.1:26", {Text: "read tcp 192.0.2.9:4000->192.0.2.1:25: i/o timeout"}: "mx 192.0.2.1:25",
			refused("27"): "", {Text: "else"}: "", busy: "", // no port, or more than one, has failed in this way
		} {
			if _, address, ok := b.FindByReply("MX", reply); ok != (want != "") || address != want {
				t.Errorf("FindByReply(%s) = %q, %v, want %q", reply, address, ok, want)
			}
		}
	})
}

// The host still counts as failing.
func TestRetryMakesHostDueOnAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{books: map[string]*Table{}, cut: map[string]bool{}}
		a, b := c.join(t, "a"), c.join(t, "b")
		h := HostKey("mx.far.example", "192.0.2.1:25")
		a.RecordFailure("", h, event.ErrorRefused, bad)
		a.SetNextRetry([]Key{h}, time.Now().Add(time.Hour), false)
		time.Sleep(time.Second)
		var mu sync.Mutex
		received := map[string]bool{}
		b.OnRetry(func(hosts map[string]bool) {
			mu.Lock()
			defer mu.Unlock()
			received = hosts
		})
		a.Retry(map[string]bool{"mx.far.example": true})
		time.Sleep(time.Second)
		mu.Lock()
		defer mu.Unlock()
		if f, ok := b.Get(h); !ok || f.Next.After(time.Now()) || !received["mx.far.example"] {
			t.Errorf("Get() = %+v, %v and OnRetry got %v, want a due failure and a callback for the host", f, ok, received)
		}
	})
}
