package sink

import (
	"strconv"
	"strings"
	"sync"
	"time"
)

// Arrival records the deliveries of one message to one recipient.
type Arrival struct {
	ID        string    `json:"id"`
	Recipient string    `json:"recipient"`
	Copies    int       `json:"copies"`
	First     time.Time `json:"first"`
	// Helo is the HELO name of the client that delivered the first copy.
	Helo string `json:"helo,omitempty"`
}

// Stats are the sink's counters.
type Stats struct {
	// Messages counts the recorded transactions with an ID. Recipients counts distinct pairs of ID and
	// recipient, and Copies counts pairs including duplicates.
	Messages   int64 `json:"messages"`
	Recipients int64 `json:"recipients"`
	Copies     int64 `json:"copies"`
	// WithoutID counts messages without an id.
	WithoutID int64 `json:"foreign"`
	// Deferred, Rejected, Closed and Dropped count the effects of the modes.
	Deferred int64 `json:"deferred"`
	Rejected int64 `json:"rejected"`
	Closed   int64 `json:"closed"`
	Dropped  int64 `json:"dropped"`
	// Overflow counts the pairs not recorded because of Options.Limit. If it is not 0, a verdict is
	// unreliable.
	Overflow int64 `json:"overflow"`
	// Connections counts accepted connections, and Bytes the content. Open is the number of connections that
	// have not quit, and PeakConnections its maximum.
	Connections     int64 `json:"connections"`
	Bytes           int64 `json:"bytes"`
	Open            int64 `json:"open"`
	PeakConnections int64 `json:"peak"`
	// Busy is the total duration of the recorded transactions, from MAIL to the final reply.
	Busy Duration `json:"busy,omitempty"`
}

// tally records deliveries in about 80 bytes each.
type tally struct {
	mu         sync.Mutex // guards all below
	stats      Stats
	deliveries map[pair]delivery
	// names interns ID prefixes, recipients and HELO names as numbers. list maps them back.
	names map[string]uint32
	list  []string
	start time.Time
	limit int
}

// pair identifies a message, by run and number, and a recipient. For an ID of another form, run is the whole
// ID and number is plain.
type pair struct{ run, number, recipient uint32 }

// delivery holds a pair's number of copies, and the time (nanoseconds after tally.start) and interned HELO name
// of the first.
type delivery struct {
	first  int64
	copies uint32
	helo   uint32
}

const plain = ^uint32(0)

func newTally(limit int) *tally {
	return &tally{deliveries: map[pair]delivery{}, names: map[string]uint32{}, start: time.Now(), limit: limit}
}

// count records one transaction. id is "" for a foreign message.
func (t *tally) count(id, helo string, recipients []string, bytes int64) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stats.Bytes += bytes
	if id == "" {
		t.stats.WithoutID++
		return
	}
	t.stats.Messages++
	run, number := t.splitLocked(id)
	by := t.internLocked(helo)
	for _, r := range recipients {
		p := pair{run, number, t.internLocked(r)}
		v, known := t.deliveries[p]
		if !known && len(t.deliveries) >= t.limit {
			t.stats.Overflow++
			continue
		}
		if !known {
			v.first = int64(now.Sub(t.start))
			v.helo = by
			t.stats.Recipients++
		}
		v.copies++
		t.stats.Copies++
		t.deliveries[p] = v
	}
}

// update calls f on the counters under the lock.
func (t *tally) update(f func(*Stats)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f(&t.stats)
}

// splitLocked splits an ID such as "run-123" into the interned run and the number. An ID without such a number is
// interned whole, and its number is the constant plain.
func (t *tally) splitLocked(id string) (run, number uint32) {
	if prefix, digits, ok := strings.CutLast(id, "-"); ok && prefix != "" {
		n, err := strconv.ParseUint(digits, 10, 32)
		if err == nil && uint32(n) != plain && strconv.FormatUint(n, 10) == digits {
			return t.internLocked(prefix), uint32(n)
		}
	}
	return t.internLocked(id), plain
}

// internLocked returns the number of name, assigning one if necessary. Beyond the limit it returns plain,
// which bounds memory when every message has a new recipient.
func (t *tally) internLocked(name string) uint32 {
	n, ok := t.names[name]
	if ok {
		return n
	}
	if len(t.list) > t.limit {
		t.stats.Overflow++
		return plain
	}
	n = uint32(len(t.list))
	name = strings.Clone(name)
	t.names[name] = n
	t.list = append(t.list, name)
	return n
}

// snapshot returns a copy of the counters.
func (t *tally) snapshot() Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stats
}

// each calls f for every recorded pair, in no particular order. It holds the lock, so f must be quick.
func (t *tally) each(f func(Arrival) error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for p, v := range t.deliveries {
		if p.run == plain || p.recipient == plain {
			continue
		}
		id := t.list[p.run]
		if p.number != plain {
			id += "-" + strconv.FormatUint(uint64(p.number), 10)
		}
		s := Arrival{ID: id, Recipient: t.list[p.recipient], Copies: int(v.copies),
			First: t.start.Add(time.Duration(v.first)).UTC()}
		if v.helo != plain {
			s.Helo = t.list[v.helo]
		}
		err := f(s)
		if err != nil {
			return err
		}
	}
	return nil
}
