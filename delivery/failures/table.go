package failures

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// Key names what fails.
type Key string

// Host is the key of a host's address, "192.0.2.1:25" or "[2001:db8::1]:25".
func Host(name, address string) Key { return Key("host " + strings.ToLower(name) + " " + address) }

// Name is the key of a host whatever its address is: it may come back at another one.
func Name(host string) Key { return Host(host, "") }

// named reports whether the key is one of Name.
func (k Key) named() bool {
	return strings.HasPrefix(string(k), "host ") && strings.HasSuffix(string(k), " ")
}

// Address is the key of a recipient, or of one with a sender.
func Address(rcpt, sender string) Key { return Key("rcpt " + rcpt + " " + sender) }

// HostName is the host's name in the key of one.
func (k Key) HostName() (name string, ok bool) {
	rest, ok := strings.CutPrefix(string(k), "host ")
	name, _, _ = strings.Cut(rest, " ")
	return name, ok
}

// Failure is what is known of something that fails.
type Failure struct {
	// First and Last are its first failure since it last worked, and its newest.
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// Next is when it may be tried again by the retry rules; zero where none has
	// been asked.
	Next time.Time `json:"next"`
	// Past says that the rule's last cut-off has passed: what is for it fails,
	// but for a probe now and then.
	Past  bool            `json:"past,omitempty"`
	Kind  event.ErrorKind `json:"kind"`
	Reply mail.Reply      `json:"reply"`
	// Node is who told.
	Node string `json:"node,omitempty"`
}

// Entry is what one node tells another.
type Entry struct {
	Key Key `json:"key"`
	Failure
	// Gone says that it worked, at Last.
	Gone bool `json:"gone,omitempty"`
	// With are other keys that are good again with it: the hosts of its site.
	With []Key `json:"with,omitempty"`
	// Retry says that somebody wants it tried at once.
	Retry bool `json:"retry,omitempty"`
}

const (
	// mostEntries bounds the memory.
	mostEntries = 50_000
	// maxText is how much is kept of a reply.
	maxText = 200
	// mourning is how long it is remembered that something works again, so that
	// older news of its failure do not bring that back.
	mourning = 5 * time.Minute
)

// Table is the memory of one node; safe for concurrent use.
type Table struct {
	o Options

	mu      sync.Mutex
	clock   clock
	entries map[Key]Entry
	// news are keys that the others are to be told of; stirred has a value when
	// there are some.
	news    map[Key]bool
	stirred chan struct{}
	expiry  time.Duration
	back    func(keys []Key)
	retry   func(hosts map[string]bool)
}

// New makes an empty memory.
func New(o Options) *Table {
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Table{
		o: o, entries: map[Key]Entry{}, news: map[Key]bool{}, stirred: make(chan struct{}, 1),
		clock: clock{began: time.Now()}, expiry: 7 * 24 * time.Hour, back: func([]Key) {}, retry: func(map[string]bool) {},
	}
}

// Expire sets after what time without news something is forgotten; 7 days.
func (b *Table) Expire(after time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expiry = after
}

// OnBack sets what is called when something works again, here or at another node:
// with its key, and those that are good with it. It returns at once.
func (b *Table) OnBack(f func(keys []Key)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.back = f
}

// OnRetry sets what is called when an operator at another node wants hosts tried at once, with
// their names. It returns at once.
func (b *Table) OnRetry(f func(hosts map[string]bool)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.retry = f
}

// Retry has hosts tried at once that are known to fail, by their names in lower case: here and at all
// nodes.
func (b *Table) Retry(hosts map[string]bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.nowLocked()
	for key := range b.entries {
		e, failing := b.getLocked(key, now)
		if name, ok := key.HostName(); ok && failing && hosts[name] {
			e.Next, e.Last, e.Past, e.Retry = now, now, false, true
			b.setLocked(e, true)
		}
	}
}

// Failed notes a failure.
func (b *Table) Failed(key Key, kind event.ErrorKind, reply mail.Reply) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.nowLocked()
	e, known := b.getLocked(key, now)
	if !known {
		e = Entry{Key: key, Failure: Failure{First: now}}
	}
	if len(reply.Text) > maxText {
		reply.Text = strings.ToValidUTF8(reply.Text[:maxText], "")
	}
	e.Last, e.Kind, e.Reply, e.Node, e.Retry = now, kind, reply, b.o.Name, false
	b.setLocked(e, true)
}

// Learn notes that a host fails since a time, whatever its address is, as mail on record says that waits
// for it. What is known already stays.
func (b *Table) Learn(host string, since time.Time, kind event.ErrorKind, reply mail.Reply) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now, key := b.nowLocked(), Name(host)
	if _, known := b.entries[key]; !known {
		b.setLocked(Entry{Key: key, Failure: Failure{First: since, Last: now, Kind: kind, Reply: reply, Node: b.o.Name}}, false)
	}
}

// Wait notes what the retry rules say of things that fail: when they are due,
// and whether their last cut-off has passed.
func (b *Table) Wait(keys []Key, next time.Time, past bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.nowLocked()
	for _, key := range keys {
		if e, ok := b.getLocked(key, now); ok {
			e.Next, e.Past, e.Retry = next, past, false
			b.setLocked(e, true)
		}
	}
}

// Worked notes that something works; with are the keys that are good with it,
// itself among them. It costs little where nothing is known against it, and reports false
// then.
func (b *Table) Worked(key Key, with []Key) (failed bool) {
	b.mu.Lock()
	now := b.nowLocked()
	_, known := b.getLocked(key, now)
	back := b.back
	if known {
		b.setLocked(Entry{Key: key, Failure: Failure{Last: now, Node: b.o.Name}, Gone: true, With: with}, true)
	}
	b.mu.Unlock()
	if known {
		back(with)
	}
	return known
}

// Get is what is known against something.
func (b *Table) Get(key Key) (Failure, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e, ok := b.getLocked(key, b.nowLocked())
	return e.Failure, ok
}

// Together is what is known against things of which each would do: it fails when
// all of them do, since the last of them began to, until the first is due.
func (b *Table) Together(keys []Key) (f Failure, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.nowLocked()
	for i, key := range keys {
		e, known := b.getLocked(key, now)
		if !known {
			return Failure{}, false
		}
		if i == 0 {
			f = e.Failure
			continue
		}
		if e.First.After(f.First) {
			f.First = e.First
		}
		if e.Next.Before(f.Next) {
			f.Next, f.Kind, f.Reply = e.Next, e.Kind, e.Reply
		}
		f.Past = f.Past && e.Past
	}
	return f, len(keys) > 0
}

// Named is what is known against a host by its name: of its addresses and ports, that whose last
// failure had the same reply, or else that which failed last.
func (b *Table) Named(host string, reply mail.Reply) (f Failure, address string, ok bool) {
	prefix := "host " + strings.ToLower(host) + " "
	rank := func(e Entry) int {
		switch {
		case e.Key.named(): // it says nothing of an address
			return 1
		case e.Reply.Text != reply.Text[:min(len(reply.Text), maxText)]:
			return 2
		}
		return 3
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	now, best := b.nowLocked(), Entry{}
	for key := range b.entries {
		if !strings.HasPrefix(string(key), prefix) {
			continue
		}
		e, bad := b.getLocked(key, now)
		if bad && (!ok || cmp.Or(cmp.Compare(rank(e), rank(best)), e.Last.Compare(best.Last)) > 0) {
			best, ok = e, true
		}
	}
	return best.Failure, strings.TrimSpace(strings.TrimPrefix(string(best.Key), "host ")), ok
}

// Len counts what is known to fail.
func (b *Table) Len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := 0
	for key, e := range b.entries {
		if !e.Gone && !key.named() {
			n++
		}
	}
	return n
}

// getLocked is an entry that speaks of a failure and is not too old.
func (b *Table) getLocked(key Key, now time.Time) (Entry, bool) {
	e, ok := b.entries[key]
	return e, ok && !e.Gone && now.Sub(e.Last) < b.expiry
}

func (b *Table) setLocked(e Entry, tell bool) {
	if _, known := b.entries[e.Key]; !known && len(b.entries) >= mostEntries {
		b.forgetLocked()
	}
	b.entries[e.Key] = e
	if !tell {
		return
	}
	b.news[e.Key] = true
	select {
	case b.stirred <- struct{}{}:
	default: // somebody looks already
	}
}

// forgetLocked drops what has passed, and where that is not enough the oldest
// half.
func (b *Table) forgetLocked() {
	now := b.nowLocked()
	maps.DeleteFunc(b.entries, func(_ Key, e Entry) bool {
		return now.Sub(e.Last) >= b.expiry || e.Gone && now.Sub(e.Last) >= mourning
	})
	if len(b.entries) < mostEntries*3/4 {
		return
	}
	times := make([]time.Time, 0, len(b.entries))
	for _, e := range b.entries {
		times = append(times, e.Last)
	}
	slices.SortFunc(times, time.Time.Compare)
	middle := times[len(times)/2]
	maps.DeleteFunc(b.entries, func(_ Key, e Entry) bool { return !e.Last.After(middle) })
}
