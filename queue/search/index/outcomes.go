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

// OutcomeCounts counts the results of delivery attempts, per recipient.
type OutcomeCounts struct {
	Delivered uint64 `json:"delivered"`
	// Deferred counts every deferral of a recipient.
	Deferred uint64 `json:"deferred"`
	// Failed counts permanent rejections, and Expired counts recipients that exceeded the queue lifetime.
	Failed  uint64 `json:"failed"`
	Expired uint64 `json:"expired"`
}

// Add adds more to o.
func (o *OutcomeCounts) Add(more OutcomeCounts) {
	o.Delivered += more.Delivered
	o.Deferred += more.Deferred
	o.Failed += more.Failed
	o.Expired += more.Expired
}

// HourKey identifies one hour's statistics for a domain. The empty domain is the total of all domains.
type HourKey struct {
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

// outcomeCounter accumulates outcomes that have not been written yet. Log timestamps never decrease, so a single time
// separates counted from uncounted records, and each is counted once.
type outcomeCounter struct {
	counts map[HourKey]*OutcomeCounts
	// domains caches each message's recipient domains by recipient index. names interns them, because a string
	// from an event would keep the whole log entry in memory.
	domains         map[plainID][]string
	internedDomains map[string]string
	// cachedRecipients is the approximate number of recipients in domains.
	cachedRecipients int
	// Records up to the time after have already been counted elsewhere.
	countedUntil time.Time
}

// count adds a record's outcomes to the ledger. It returns false if the message's recipients are not cached.
func (l *outcomeCounter) count(r *state.Record, timeline state.Timeline) bool {
	var numbers []uint32
	var counts OutcomeCounts
	switch e := r.Event.(type) {
	case *event.Accepted, *event.Expanded, *event.Edited:
		return l.cacheDomains(r)
	case *event.Delivered:
		if e.Attempt.IsDiscard() {
			return true
		}
		numbers = e.Recipients
		counts.Delivered = 1
	case *event.Deferred:
		if e.Error == event.ErrorNone {
			return true // postponed without an attempt
		}
		numbers = e.Recipients
		counts.Deferred = 1
	case *event.Failed:
		numbers = e.Recipients
		counts.Failed = 1
	case *event.Expired:
		numbers = e.Recipients
		counts.Expired = 1
	default:
		return true
	}
	if !r.At.After(l.countedUntil) {
		return true
	}
	domains, ok := l.domains[toPlainID(r.ID)]
	if !ok {
		return false
	}
	hour := hourOf(timeline.ToWall(r.At))
	for _, n := range numbers {
		if int(n) < len(domains) {
			l.add(HourKey{hour, domains[n]}, counts)
		}
		l.add(HourKey{Hour: hour}, counts)
	}
	if len(domains) == 1 && counts.Deferred == 0 {
		delete(l.domains, toPlainID(r.ID)) // the message is complete
	}
	return true
}

// internDomain returns the folded domain as a shared string.
func (l *outcomeCounter) internDomain(domain string) string {
	domain = mail.Fold(domain)
	known, ok := l.internedDomains[domain]
	if !ok {
		if l.internedDomains == nil || len(l.internedDomains) >= maxCachedMessages {
			l.internedDomains = map[string]string{}
		}
		known = strings.Clone(domain)
		l.internedDomains[known] = known
	}
	return known
}

// cacheDomains caches the domains of the recipients that r adds. It returns false if the message's earlier
// recipients are not cached.
func (l *outcomeCounter) cacheDomains(r *state.Record) bool {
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
		for i := range e.Children {
			domains = append(domains, l.internDomain(e.Children[i].Address.Domain))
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
	l.cachedRecipients += len(domains) - before
	if l.domains == nil || len(l.domains) >= maxCachedMessages || l.cachedRecipients > maxCachedRecipients {
		l.domains = map[plainID][]string{}
		l.cachedRecipients = len(domains)
	}
	l.domains[toPlainID(r.ID)] = domains
	return true
}

// add adds more to the pending counts for h.
func (l *outcomeCounter) add(h HourKey, more OutcomeCounts) {
	o := l.counts[h]
	if o == nil {
		if l.counts == nil {
			l.counts = map[HourKey]*OutcomeCounts{}
		}
		o = &OutcomeCounts{}
		l.counts[h] = o
	}
	o.Add(more)
}

// countHistory counts a message's records up to until.
func (l *outcomeCounter) countHistory(records []state.Record, until time.Time, timeline state.Timeline) {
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
func (l *outcomeCounter) loadDomains(r state.Reader, id mail.MessageID) {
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
func (l *outcomeCounter) write(x *Index, out setter, shard uint16) error {
	if len(l.counts) == 0 {
		return nil
	}
	first := uint32(math.MaxUint32)
	last := uint32(0)
	for h := range l.counts {
		first = min(first, h.Hour)
		last = max(last, h.Hour)
	}
	err := x.scanHours(shard, first, last, func(h HourKey, o OutcomeCounts) {
		if more := l.counts[h]; more != nil {
			more.Add(o)
		}
	})
	for h, o := range l.counts {
		err = errors.Join(err, out.Set(hourKey(shard, h), o.encode(), nil))
	}
	l.counts = nil
	return err
}

// scanHours calls f for each stored outcome row from the first hour to the last, inclusive.
func (x *Index) scanHours(shard uint16, first, last uint32, f func(HourKey, OutcomeCounts)) error {
	it, err := dbOf(x).NewIter(&pebble.IterOptions{LowerBound: hourKey(shard, HourKey{Hour: first}), UpperBound: hourKey(shard, HourKey{Hour: last + 1})})
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		k := it.Key() // row type (1 byte), shard (2), day (4), hour of the day (1), domain
		f(HourKey{binary.BigEndian.Uint32(k[3:])*24 + uint32(k[7]), string(k[8:])}, decodeOutcomeCounts(it.Value()))
	}
	return it.Close()
}

// hourKey returns the key of the outcome row for h.
func hourKey(shard uint16, h HourKey) []byte {
	k := append(dayKey(rowOutcomes, shard, h.Hour/24), byte(h.Hour%24))
	return append(k, h.Domain...)
}

// encode returns the counts as four uvarints.
func (o *OutcomeCounts) encode() []byte {
	var b []byte
	for _, n := range []uint64{o.Delivered, o.Deferred, o.Failed, o.Expired} {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// decodeOutcomeCounts is the inverse of OutcomeCounts.encode. Missing counts are zero.
func decodeOutcomeCounts(b []byte) (o OutcomeCounts) {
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

// EachHourlyCount calls f with the hourly counts between from and until, for one domain ("" for the total) or, if allDomains
// is set, for every domain. An hour may be reported twice, and the counts must then be added. It fails with
// ErrNotReady while counting is incomplete.
func (x *Index) EachHourlyCount(id uint16, from, until time.Time, domain string, allDomains bool, f func(HourKey, OutcomeCounts)) error {
	s := x.shard(id)
	if s == nil || s.backfilling.Load() {
		return ErrNotReady
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.db == nil || x.failure() != nil {
		return ErrNotReady
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.loaded || s.needsBackfill {
		return ErrNotReady
	}
	if _, err := s.indexPending(); err != nil || s.needsBackfill {
		x.fail(err)
		return ErrNotReady
	}
	first := max(hourOf(from), s.firstDay*24)
	last := hourOf(until)
	for h, o := range s.counts {
		if h.Hour >= first && h.Hour <= last && (allDomains || h.Domain == domain) {
			f(h, *o)
		}
	}
	if !allDomains {
		for hour := first; hour <= last; hour++ {
			row, err := x.get(hourKey(id, HourKey{hour, domain}))
			if err != nil {
				x.fail(err)
				return ErrNotReady
			}
			if row != nil {
				f(HourKey{hour, domain}, decodeOutcomeCounts(row))
			}
		}
		return nil
	}
	return x.scanHours(id, first, last, f)
}
