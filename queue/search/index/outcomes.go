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

// Outcomes count what attempts came to, by recipients.
type Outcomes struct {
	Delivered uint64 `json:"delivered"`
	// Deferred counts each time that a recipient was put off.
	Deferred uint64 `json:"deferred"`
	// Failed were refused for good, Expired tried for too long.
	Failed  uint64 `json:"failed"`
	Expired uint64 `json:"expired"`
}

// Add adds what others count.
func (o *Outcomes) Add(more Outcomes) {
	o.Delivered += more.Delivered
	o.Deferred += more.Deferred
	o.Failed += more.Failed
	o.Expired += more.Expired
}

// Hour is an hour of a domain; the domain "" stands for all.
type Hour struct {
	// Hour counts from 1970.
	Hour   uint32 `json:"hour"`
	Domain string `json:"domain,omitempty"`
}

// hourOf is the hour of a time.
func hourOf(t time.Time) uint32 { return uint32(max(t.Unix(), 0) / 3600) }

const (
	// mostDomains is of how many messages the recipients' domains are remembered, and mostKnown
	// of how many recipients.
	mostDomains = 16384
	mostKnown   = 1 << 20
)

// ledger counts outcomes that are in no row yet. Each record counts once: times never go back in a
// log, so a time divides what was counted from what is to be.
type ledger struct {
	counts map[Hour]*Outcomes
	// domains are those of the recipients of messages, by their numbers. names has each domain
	// once: a string of an event keeps the whole entry in memory.
	domains map[plainID][]string
	names   map[string]string
	// known is about how many recipients domains has.
	known int
	// after: what happened until then was counted elsewhere.
	after time.Time
}

// count counts a record. It reports false if the recipients of the message are not known.
func (l *ledger) count(r *state.Record, timeline state.Timeline) bool {
	var numbers []uint32
	var one Outcomes
	switch e := r.Event.(type) {
	case *event.Accepted, *event.Expanded, *event.Edited:
		return l.know(r)
	case *event.Delivered:
		numbers, one.Delivered = e.Recipients, 1
	case *event.Deferred:
		if e.Error == event.ErrorNone {
			return true // it merely waits
		}
		numbers, one.Deferred = e.Recipients, 1
	case *event.Failed:
		numbers, one.Failed = e.Recipients, 1
	case *event.Expired:
		numbers, one.Expired = e.Recipients, 1
	default:
		return true
	}
	if !r.At.After(l.after) {
		return true
	}
	domains, ok := l.domains[plain(r.ID)]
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
		delete(l.domains, plain(r.ID)) // nothing follows
	}
	return true
}

// name is the domain as it is counted.
func (l *ledger) name(domain string) string {
	domain = mail.Fold(domain)
	known, ok := l.names[domain]
	if !ok {
		if l.names == nil || len(l.names) >= mostDomains {
			l.names = map[string]string{}
		}
		known = strings.Clone(domain)
		l.names[known] = known
	}
	return known
}

// know remembers where a message goes.
func (l *ledger) know(r *state.Record) bool {
	domains, known := l.domains[plain(r.ID)]
	switch e := r.Event.(type) {
	case *event.Accepted:
		if known {
			return true
		}
		for i := range e.Envelope.Recipients {
			domains = append(domains, l.name(e.Envelope.Recipients[i].Address.Domain))
		}
	case *event.Expanded:
		for i := range e.Into {
			domains = append(domains, l.name(e.Into[i].Address.Domain))
		}
		known = !known
	case *event.Edited:
		for i := range e.Add {
			domains = append(domains, l.name(e.Add[i].Address.Domain))
		}
		known = !known
	}
	if known { // others came before these
		return false
	}
	if l.known += len(domains); l.domains == nil || len(l.domains) >= mostDomains || l.known > mostKnown {
		l.domains, l.known = map[plainID][]string{}, len(domains)
	}
	l.domains[plain(r.ID)] = domains
	return true
}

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

// history counts all of a message's.
func (l *ledger) history(records []state.Record, until time.Time, timeline state.Timeline) {
	for i := range records {
		if !records[i].At.After(until) {
			l.count(&records[i], timeline)
		}
	}
	if len(records) > 0 {
		delete(l.domains, plain(records[0].ID))
	}
}

// recall reads from the state where a message goes.
func (l *ledger) recall(r state.Reader, id mail.MessageID) {
	delete(l.domains, plain(id))
	history, _ := state.History(r, id)
	for i := range history {
		switch history[i].Event.(type) {
		case *event.Accepted, *event.Expanded, *event.Edited:
			l.know(&history[i])
		}
	}
}

// write adds the counts to the rows. It reads those of all the hours at once: to ask for each domain
// takes a hundred times as long.
func (l *ledger) write(x *Index, to setter, shard uint16) error {
	if len(l.counts) == 0 {
		return nil
	}
	first, last := uint32(math.MaxUint32), uint32(0)
	for h := range l.counts {
		first, last = min(first, h.Hour), max(last, h.Hour)
	}
	err := x.hours(shard, first, last, func(h Hour, o Outcomes) {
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

// hours calls f for the rows from the first hour to the last.
func (x *Index) hours(shard uint16, first, last uint32, f func(Hour, Outcomes)) error {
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

func hourKey(shard uint16, h Hour) []byte {
	k := append(dayKey(rowOutcomes, shard, h.Hour/24), byte(h.Hour%24))
	return append(k, h.Domain...)
}

func (o *Outcomes) encode() []byte {
	var b []byte
	for _, n := range []uint64{o.Delivered, o.Deferred, o.Failed, o.Expired} {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func decodeOutcomes(b []byte) (o Outcomes) {
	for _, n := range []*uint64{&o.Delivered, &o.Deferred, &o.Failed, &o.Expired} {
		v, size := binary.Uvarint(b)
		if size <= 0 {
			return o
		}
		*n, b = v, b[size:]
	}
	return o
}

// Outcomes calls f for the hours from from to until, of one domain ("" for the sum of all), or of
// each if all is set. It fails with ErrNotReady while they are not all counted.
func (x *Index) Outcomes(id uint16, from, until time.Time, domain string, all bool, f func(Hour, Outcomes)) error {
	s := x.shard(id)
	if s == nil || s.behind.Load() {
		return ErrNotReady
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.db == nil || x.why() != nil {
		return ErrNotReady
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.loaded || s.missing {
		return ErrNotReady
	}
	if _, err := s.take(); err != nil || s.missing {
		x.fail(err)
		return ErrNotReady
	}
	first, last := max(hourOf(from), s.first*24), hourOf(until)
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
	return x.hours(id, first, last, f)
}
