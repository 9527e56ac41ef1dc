package index

import (
	"encoding/binary"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Outcomes counts the results of delivery attempts, per recipient.
type Outcomes struct {
	Delivered uint64 `json:"delivered"`
	// Deferred counts every deferral of a recipient.
	Deferred uint64 `json:"deferred"`
	// Failed counts permanent rejections, and Expired counts recipients that exceeded the queue lifetime.
	Failed  uint64 `json:"failed"`
	Expired uint64 `json:"expired"`
}

// Add adds more to o.
func (o *Outcomes) Add(more Outcomes) {
	o.Delivered += more.Delivered
	o.Deferred += more.Deferred
	o.Failed += more.Failed
	o.Expired += more.Expired
}

// Hour identifies one hour's statistics for a domain. The empty domain is the total of all domains.
type Hour struct {
	// Hour is the number of hours since the Unix epoch.
	Hour   uint32 `json:"hour"`
	Domain string `json:"domain,omitempty"`
}

// hourOf returns the number of hours from the Unix epoch to t.
func hourOf(t time.Time) uint32 { return uint32(max(t.Unix(), 0) / 3600) }

const (
	// maxCachedMessages and maxCachedRecipients limit the cache of recipient domains.
	maxCachedMessages   = 16384
	maxCachedRecipients = 1 << 20
)

// ledger accumulates outcomes that have not been written yet. Log timestamps never decrease, so a single time
// separates counted from uncounted records, and each is counted once.
type ledger struct {
	counts map[Hour]*Outcomes
	// domains caches each message's recipient domains by recipient index. names interns them, because a string
	// from an event would keep the whole log entry in memory.
	domains map[plainID][]string
	names   map[string]string
	// known is the approximate number of recipients in domains.
	known int
	// Records up to the time after have already been counted elsewhere.
	after time.Time
}

// count adds a record's outcomes to the ledger. It returns false if the message's recipients are not cached.
func (l *ledger) count(r *state.Record, timeline state.Timeline) bool {
	var numbers []uint32
	var one Outcomes
	switch e := r.Event.(type) {
	case *event.Accepted, *event.Expanded, *event.Edited:
		return l.cacheDomains(r)
	case *event.Delivered:
		numbers = e.Recipients
		one.Delivered = 1
	case *event.Deferred:
		if e.Error == event.ErrorNone {
			return true // postponed without an attempt
		}
		numbers = e.Recipients
		one.Deferred = 1
	case *event.Failed:
		numbers = e.Recipients
		one.Failed = 1
	case *event.Expired:
		numbers = e.Recipients
		one.Expired = 1
	default:
		return true
	}
	if !r.At.After(l.after) {
		return true
	}
	domains, ok := l.domains[toPlainID(r.ID)]
	if !ok {
		return false
	}
	hour := hourOf(timeline.Wall(r.At))
	for _, n := range numbers {
		if int(n) < len(domains) {
			l.add(Hour{hour, domains[n]}, one)
		}
		l.add(Hour{Hour: hour}, one)
	}
	if len(domains) == 1 && one.Deferred == 0 {
		delete(l.domains, toPlainID(r.ID)) // the message is complete
	}
	return true
}

// internDomain returns the folded domain as a shared string.
func (l *ledger) internDomain(domain string) string {
	domain = mail.Fold(domain)
	known, ok := l.names[domain]
	if !ok {
		if l.names == nil || len(l.names) >= maxCachedMessages {
			l.names = map[string]string{}
		}
		known = strings.Clone(domain)
		l.names[known] = known
	}
	return known
}

// cacheDomains caches the domains of the recipients that r adds. It returns false if the message's earlier
// recipients are not cached.
func (l *ledger) cacheDomains(r *state.Record) bool {
	domains, known := l.domains[toPlainID(r.ID)]
	before := len(domains)
	switch e := r.Event.(type) {
	case *event.Accepted:
		if known {
			return true
		}
		for i := range e.Envelope.Recipients {
			domains = append(domains, l.internDomain(e.Envelope.Recipients[i].Address.Domain))
		}
	case *event.Expanded:
		for i := range e.Into {
			domains = append(domains, l.internDomain(e.Into[i].Address.Domain))
		}
		known = !known
	case *event.Edited:
		for i := range e.Add {
			domains = append(domains, l.internDomain(e.Add[i].Address.Domain))
		}
		known = !known
	}
	if known { // the earlier recipients are missing
		return false
	}
	l.known += len(domains) - before
	if l.domains == nil || len(l.domains) >= maxCachedMessages || l.known > maxCachedRecipients {
		l.domains = map[plainID][]string{}
		l.known = len(domains)
	}
	l.domains[toPlainID(r.ID)] = domains
	return true
}

// add adds more to the pending counts for h.
func (l *ledger) add(h Hour, more Outcomes) {
	o := l.counts[h]
	if o == nil {
		if l.counts == nil {
			l.counts = map[Hour]*Outcomes{}
		}
		o = &Outcomes{}
		l.counts[h] = o
	}
	o.Add(more)
}

// countHistory counts a message's records up to until.
func (l *ledger) countHistory(records []state.Record, until time.Time, timeline state.Timeline) {
	for i := range records {
		if !records[i].At.After(until) {
			l.count(&records[i], timeline)
		}
	}
	if len(records) > 0 {
		delete(l.domains, toPlainID(records[0].ID))
	}
}

// loadDomains caches a message's recipient domains from its stored history.
func (l *ledger) loadDomains(r state.Reader, id mail.MessageID) {
	delete(l.domains, toPlainID(id))
	history, _ := state.History(r, id)
	for i := range history {
		switch history[i].Event.(type) {
		case *event.Accepted, *event.Expanded, *event.Edited:
			l.cacheDomains(&history[i])
		}
	}
}

// write adds the pending counts to the stored rows. It reads all affected hours in one scan, which is 100
// times faster than a lookup per domain.
func (l *ledger) write(x *Index, to setter, shard uint16) error {
	if len(l.counts) == 0 {
		return nil
	}
	first := uint32(math.MaxUint32)
	last := uint32(0)
	for h := range l.counts {
		first = min(first, h.Hour)
		last = max(last, h.Hour)
	}
	err := x.scanHours(shard, first, last, func(h Hour, o Outcomes) {
		if more := l.counts[h]; more != nil {
			more.Add(o)
		}
	})
	for h, o := range l.counts {
		err = errors.Join(err, to.Set(hourKey(shard, h), o.encode(), nil))
	}
	l.counts = nil
	return err
}

// scanHours calls f for each stored outcome row from the first hour to the last, inclusive.
func (x *Index) scanHours(shard uint16, first, last uint32, f func(Hour, Outcomes)) error {
	it, err := dbOf(x).NewIter(&pebble.IterOptions{LowerBound: hourKey(shard, Hour{Hour: first}), UpperBound: hourKey(shard, Hour{Hour: last + 1})})
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		k := it.Key()
		f(Hour{binary.BigEndian.Uint32(k[3:])*24 + uint32(k[7]), string(k[8:])}, decodeOutcomes(it.Value()))
	}
	return it.Close()
}

// hourKey returns the key of the outcome row for h.
func hourKey(shard uint16, h Hour) []byte {
	k := append(dayKey(rowOutcomes, shard, h.Hour/24), byte(h.Hour%24))
	return append(k, h.Domain...)
}

// encode returns the counts as four uvarints.
func (o *Outcomes) encode() []byte {
	var b []byte
	for _, n := range []uint64{o.Delivered, o.Deferred, o.Failed, o.Expired} {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// decodeOutcomes is the inverse of Outcomes.encode. Missing counts are zero.
func decodeOutcomes(b []byte) (o Outcomes) {
	for _, n := range []*uint64{&o.Delivered, &o.Deferred, &o.Failed, &o.Expired} {
		v, size := binary.Uvarint(b)
		if size <= 0 {
			return o
		}
		*n = v
		b = b[size:]
	}
	return o
}

// Outcomes calls f with the hourly counts between from and until, for one domain ("" for the total) or, if all
// is set, for every domain. An hour may be reported twice, and the counts must then be added. It fails with
// ErrNotReady while counting is incomplete.
func (x *Index) Outcomes(id uint16, from, until time.Time, domain string, all bool, f func(Hour, Outcomes)) error {
	s := x.shard(id)
	if s == nil || s.behind.Load() {
		return ErrNotReady
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.db == nil || x.failure() != nil {
		return ErrNotReady
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.loaded || s.missing {
		return ErrNotReady
	}
	if _, err := s.indexPending(); err != nil || s.missing {
		x.fail(err)
		return ErrNotReady
	}
	first := max(hourOf(from), s.first*24)
	last := hourOf(until)
	for h, o := range s.counts {
		if h.Hour >= first && h.Hour <= last && (all || h.Domain == domain) {
			f(h, *o)
		}
	}
	if !all {
		for hour := first; hour <= last; hour++ {
			row, err := x.get(hourKey(id, Hour{hour, domain}))
			if err != nil {
				x.fail(err)
				return ErrNotReady
			}
			if row != nil {
				f(Hour{hour, domain}, decodeOutcomes(row))
			}
		}
		return nil
	}
	return x.scanHours(id, first, last, f)
}
