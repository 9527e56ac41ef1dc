package failures

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// Key identifies a host or a recipient address in the Table.
type Key string

// HostKey returns the key for one address of a host, such as "192.0.2.1:25" or "[2001:db8::1]:25".
func HostKey(name, address string) Key { return Key("host " + strings.ToLower(name) + " " + address) }

// NameKey returns the key for a host regardless of its address, since it may recover at a different one.
func NameKey(host string) Key { return HostKey(host, "") }

// isNameOnly reports whether k was made by Name.
func (k Key) isNameOnly() bool {
	return strings.HasPrefix(string(k), "host ") && strings.HasSuffix(string(k), " ")
}

// port returns the port in a key that HostKey has made from an address.
func (k Key) port() string { return string(k[strings.LastIndexByte(string(k), ':')+1:]) }

// AddressKey returns the key for a recipient, combined with a sender unless that is empty.
func AddressKey(rcpt, sender string) Key { return Key("rcpt " + rcpt + " " + sender) }

// HostName returns the host name in k. ok is false if k is not a host key.
func (k Key) HostName() (name string, ok bool) {
	rest, ok := strings.CutPrefix(string(k), "host ")
	name, _, _ = strings.Cut(rest, " ")
	return name, ok
}

// Failure describes the ongoing failure of a host or recipient address.
type Failure struct {
	// First is the first failure since the last success, and Last the most recent.
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// Next is when the retry rules allow the next attempt, or zero if they have not been applied.
	Next time.Time `json:"next"`
	// PastCutoff is set once the rule's last cutoff has passed. Mail then fails permanently, except for occasional
	// probes.
	PastCutoff bool            `json:"past,omitempty"`
	Kind       event.ErrorKind `json:"kind"`
	Reply      mail.Reply      `json:"reply"`
	// Node is the node that reported the failure.
	Node string `json:"node,omitempty"`
}

// Entry is a record of the Table, as exchanged between nodes.
type Entry struct {
	Key Key `json:"key"`
	Failure
	// Recovered marks a tombstone: an attempt succeeded at time Last.
	Recovered bool `json:"gone,omitempty"`
	// RelatedKeys lists the keys that recover together with this one: the hosts of its destination.
	RelatedKeys []Key `json:"with,omitempty"`
	// Retry is set if an operator requested an immediate retry.
	Retry bool `json:"retry,omitempty"`
	// Observers holds when each node last saw the failure. It is never modified in place.
	Observers map[string]time.Time `json:"observers,omitempty"`
	// Source is the configured source address or proxy of the last attempt, or "".
	Source string `json:"source,omitempty"`
}

const (
	// maxEntries limits the size of the table.
	maxEntries = 50_000
	// maxTextBytes limits the stored text of a reply, in bytes.
	maxTextBytes = 200
	// tombstoneTTL is how long a success is kept at least, so that a late update cannot bring back the
	// failure.
	tombstoneTTL = 5 * time.Minute
)

// Table is one node's copy of the failure table. It is safe for concurrent use.
type Table struct {
	o Options

	mu      sync.Mutex
	clock   clock
	entries map[Key]Entry
	// byHost lists the keys of each host name in entries.
	byHost map[string][]Key
	// dirty holds the keys awaiting broadcast, and wake signals Run that there are some.
	dirty     map[Key]bool
	wake      chan struct{}
	ttl       time.Duration
	onRecover func(keys []Key)
	onRetry   func(hosts map[string]bool)
	// onAccept, unless nil, is the function that OnAccept has set.
	onAccept func(host string)
}

// New returns an empty Table.
func New(o Options) *Table {
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Table{
		o: o, entries: map[Key]Entry{}, byHost: map[string][]Key{}, dirty: map[Key]bool{}, wake: make(chan struct{}, 1),
		clock: clock{origin: time.Now()}, ttl: 7 * 24 * time.Hour, onRecover: func([]Key) {}, onRetry: func(map[string]bool) {},
	}
}

// SetTTL sets how long an entry lasts without an update. The default is 7 days.
func (t *Table) SetTTL(ttl time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ttl = ttl
}

// OnRecovery sets the function called when a failing key recovers on any node. f receives the keys that recover
// together, and must not block.
func (t *Table) OnRecovery(f func(keys []Key)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.onRecover = f
}

// OnRetry sets the function called when an operator requests an immediate retry of hosts on another node. f
// must not block.
func (t *Table) OnRetry(f func(hosts map[string]bool)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.onRetry = f
}

// acceptsPrefix starts the key of a tombstone that Announce broadcasts.
const acceptsPrefix = "accepts "

// Announce tells the other nodes that a host which was refusing transactions has accepted mail.
func (t *Table) Announce(host string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := Key(acceptsPrefix + strings.ToLower(host))
	t.setLocked(Entry{Key: key, Last: t.nowLocked(), Node: t.o.Name, Recovered: true}, true)
}

// OnAccept sets the function called with the lowercase name of a host that another node announces. f must not block.
func (t *Table) OnAccept(f func(host string)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.onAccept = f
}

// Retry makes failing hosts due immediately on all nodes. The host names must be lowercase.
func (t *Table) Retry(hosts map[string]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.nowLocked()
	for name := range hosts {
		for _, key := range t.byHost[name] {
			if e, failing := t.getLocked(key, now); failing {
				e.Next = now
				e.Last = now
				e.PastCutoff = false
				e.Retry = true
				t.setLocked(e, true)
			}
		}
	}
}

// HostsPastCutoff returns the lowercase names of the hosts that have been failing past their last cutoff, with their errors.
func (t *Table) HostsPastCutoff() map[string]event.ErrorKind {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.nowLocked()
	hosts := map[string]event.ErrorKind{}
	for key := range t.entries {
		if e, failing := t.getLocked(key, now); failing && e.PastCutoff {
			name, _ := key.HostName()
			hosts[name] = e.Kind
		}
	}
	return hosts
}

// RecordFailure records a failure of key and queues it for broadcast. source is the configured source address of the
// attempt, which other nodes may share, or "".
func (t *Table) RecordFailure(source string, key Key, kind event.ErrorKind, reply mail.Reply) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.nowLocked()
	if len(reply.Text) > maxTextBytes {
		reply.Text = strings.ToValidUTF8(reply.Text[:maxTextBytes], "")
	}
	e := Entry{Key: key, Source: source, First: now, Last: now, Kind: kind, Reply: reply, Node: t.o.Name}
	if old, known := t.getLocked(key, now); known {
		e.Next = old.Next
		e.PastCutoff = old.PastCutoff
		e.combine(&old)
	}
	t.setLocked(e, true)
}

// RecordFailingSince records that a host has been failing since the given time, as derived from queued mail. It
// does not replace an existing entry and is not broadcast.
func (t *Table) RecordFailingSince(host string, since time.Time, kind event.ErrorKind, reply mail.Reply) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.nowLocked()
	key := NameKey(host)
	if _, known := t.entries[key]; !known {
		t.setLocked(Entry{Key: key, First: since, Last: now, Kind: kind, Reply: reply, Node: t.o.Name}, false)
	}
}

// SetNextRetry sets the next retry time, and whether the last cutoff has passed, for those keys that are failing.
func (t *Table) SetNextRetry(keys []Key, next time.Time, expired bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.nowLocked()
	for _, key := range keys {
		if e, ok := t.getLocked(key, now); ok {
			e.Next = next
			e.PastCutoff = expired
			e.Retry = false
			t.setLocked(e, true)
		}
	}
}

// RecordSuccess records a success and reports whether key was failing. related lists the keys that recover together,
// including key itself. The call is cheap if key was not failing.
func (t *Table) RecordSuccess(key Key, related []Key) (failed bool) {
	t.mu.Lock()
	now := t.nowLocked()
	_, known := t.retainedLocked(key, now)
	onRecover := t.onRecover
	if known {
		t.setLocked(Entry{Key: key, Last: now, Node: t.o.Name, Recovered: true, RelatedKeys: related}, true)
	}
	t.mu.Unlock()
	if known {
		onRecover(related)
	}
	return known
}

// Get returns the failure recorded for key, and whether key is failing.
func (t *Table) Get(key Key) (Failure, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, ok := t.getLocked(key, t.nowLocked())
	if !ok {
		return Failure{}, false
	}
	return e.Failure, true
}

// CombinedFailure combines the failures of interchangeable keys, such as the hosts of a destination. ok is true only
// if all are failing, and each failure was seen by this node or by two others. The result has the latest First and
// the earliest Next.
// A failure that any node saw from the same configured source address counts too.
func (t *Table) CombinedFailure(source string, keys []Key) (f Failure, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.nowLocked()
	for i, key := range keys {
		e, known := t.getLocked(key, now)
		if !known || !e.appliesTo(t.o.Name, source) {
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
			f.Next = e.Next
			f.Kind = e.Kind
			f.Reply = e.Reply
		}
		f.PastCutoff = f.PastCutoff && e.PastCutoff
	}
	return f, len(keys) > 0
}

// FindByReply returns the failure of a host that explains reply, and the host name with its address. Queued mail does
// not record ports, so it goes by the reply: an identical one, or else a similar one, and then the most recent.
// ok is false if no failure fits, or if those at several ports fit equally well.
func (t *Table) FindByReply(host string, reply mail.Reply) (f Failure, address string, ok bool) {
	prefix := "host " + strings.ToLower(host) + " "
	rank := func(e Entry) int {
		same := e.Reply.Code == reply.Code && e.Reply.Text == reply.Text[:min(len(reply.Text), maxTextBytes)]
		switch {
		case !same && !similarReplies(e.Reply, reply):
			return 0
		case e.Key.isNameOnly(): // has no address
			return 1
		case !same:
			return 2
		}
		return 3
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.nowLocked()
	best := Entry{}
	bestRank := 0
	for key := range t.entries {
		if !strings.HasPrefix(string(key), prefix) {
			continue
		}
		e, failing := t.getLocked(key, now)
		r := rank(e)
		if !failing || r == 0 || r < bestRank {
			continue
		}
		switch {
		case r > bestRank:
			best = e
			bestRank = r
			ok = true
		case key.port() != best.Key.port():
			ok = false
		case e.Last.After(best.Last):
			best = e
		}
	}
	if !ok {
		return Failure{}, "", false
	}
	return best.Failure, strings.TrimSpace(strings.TrimPrefix(string(best.Key), "host ")), true
}

// remotePort matches the remote address in the text of a network error, and captures its port.
var remotePort = regexp.MustCompile(`\btcp \S+:(\d+):`)

// similarReplies reports whether two replies have the same codes, or two network errors name the same port.
func similarReplies(a, b mail.Reply) bool {
	if a.Code != 0 || b.Code != 0 {
		return a.Code == b.Code && a.Enhanced == b.Enhanced
	}
	x := remotePort.FindStringSubmatch(a.Text)
	y := remotePort.FindStringSubmatch(b.Text)
	return x != nil && y != nil && x[1] == y[1]
}

// Len returns the number of failing host addresses and recipients.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := 0
	now := t.nowLocked()
	for key, e := range t.entries {
		if t.isRetainedLocked(&e, now) && !e.hasLapsed(now) && !key.isNameOnly() {
			n++
		}
	}
	return n
}

// setLocked stores e, evicting entries if the table is full, and optionally queues it for broadcast.
func (t *Table) setLocked(e Entry, broadcast bool) {
	if _, known := t.entries[e.Key]; !known {
		if len(t.entries) >= maxEntries {
			t.evictLocked()
		}
		t.indexLocked(e.Key)
	}
	t.entries[e.Key] = e
	if !broadcast {
		return
	}
	t.dirty[e.Key] = true
	select {
	case t.wake <- struct{}{}:
	default: // already signaled
	}
}

// indexLocked adds the key of a new entry to byHost.
func (t *Table) indexLocked(key Key) {
	if name, ok := key.HostName(); ok {
		t.byHost[name] = append(t.byHost[name], key)
	}
}

// deleteLocked deletes the entries that match.
func (t *Table) deleteLocked(matches func(Entry) bool) {
	before := len(t.entries)
	maps.DeleteFunc(t.entries, func(_ Key, e Entry) bool { return matches(e) })
	if len(t.entries) == before {
		return
	}
	t.byHost = map[string][]Key{}
	for key := range t.entries {
		t.indexLocked(key)
	}
}

// evictLocked deletes expired entries and old tombstones. If the table is still three quarters full, it also
// deletes the older half.
func (t *Table) evictLocked() {
	now := t.nowLocked()
	t.deleteLocked(func(e Entry) bool {
		return now.Sub(e.Last) >= t.ttl || (e.Recovered && now.Sub(e.Last) >= tombstoneTTL)
	})
	if len(t.entries) < maxEntries*3/4 {
		return
	}
	times := make([]time.Time, 0, len(t.entries))
	for _, e := range t.entries {
		times = append(times, e.Last)
	}
	slices.SortFunc(times, time.Time.Compare)
	middle := times[len(times)/2]
	t.deleteLocked(func(e Entry) bool { return !e.Last.After(middle) })
}
