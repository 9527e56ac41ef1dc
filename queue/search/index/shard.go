package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/mail"
	"quorumta/queue/feed"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

// shard is what the index has of a shard.
type shard struct {
	index    *Index
	id       uint16
	follower *feed.Follower[state.Record]
	// missed: something was not told. It is set by those who fold, who wait for nobody.
	missed atomic.Bool
	// behind: the history is being read. Nobody waits for that, which may take minutes.
	behind atomic.Bool

	mu     sync.Mutex
	loaded bool // what the store has is known
	written
	// missing: the history has to be read from covered on.
	missing bool
	reading *reading
	ledger
	// live collects what is folded.
	live    builder
	records []state.Record // to be used again
	looked  time.Time      // when what is old was last deleted
	// timeline gives outcomes the hour in which they really happened.
	timeline state.Timeline
}

// written is what the store has of a shard.
type written struct {
	// covered: what happened before is in segments, unless the shard is missing something.
	covered  time.Time
	segments []segment
	next     uint32 // number of the next segment
	first    uint32 // first day whose history is kept
}

// view calls f with the shard's state. The index uses timestamps as positions in the log, so it
// reads them as they are stored.
func (s *shard) view(f func(state.Reader)) error {
	return s.index.o.View(s.id, func(r state.Reader) { f(state.Raw(r)) })
}

// forget begins anew, with an empty store.
func (s *shard) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.live.reset()
	s.live.last, s.ledger = time.Time{}, ledger{}
	s.loaded, s.written, s.missing, s.reading = false, written{}, false, nil
}

// turn is what a shard has done in one go.
type turn struct {
	// more: the history has to be read on. mail: something was folded meanwhile.
	more, mail bool
}

// pause is how long to wait after a turn that took so long. Mail goes first: half of the time is
// left to it.
func (t turn) pause(took time.Duration) time.Duration {
	switch {
	case !t.more:
		return interval
	case t.mail:
		return min(took, interval)
	}
	return 0
}

// advance takes in what was folded, and some of the history if that is missing.
func (s *shard) advance() (done turn, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.load(); err != nil || !s.loaded {
		return done, err
	}
	if done.mail, err = s.take(); err != nil {
		return done, err
	}
	if s.missing {
		s.behind.Store(true)
		if done.more, err = s.read(); err != nil {
			return done, err
		}
	}
	s.behind.Store(s.missing)
	if time.Since(s.looked) > time.Minute {
		s.looked = time.Now()
		err = s.prune()
	}
	return done, err
}

// load reads what the store has of the shard.
func (s *shard) load() error {
	if s.loaded {
		return nil
	}
	var last time.Time
	if s.view(func(r state.Reader) { last = state.LastTime(r) }) != nil {
		return nil // it is not there yet
	}
	covered, err := s.index.get(shardKey(rowCovered, s.id))
	if err != nil {
		return err
	}
	if len(covered) == 16 {
		s.covered = time.UnixMilli(int64(binary.BigEndian.Uint64(covered))).UTC()
		s.after = time.UnixMilli(int64(binary.BigEndian.Uint64(covered[8:]))).UTC()
	} else if err := s.index.clear(s.id); err != nil { // it was never whole
		return err
	}
	if err := s.list(); err != nil {
		return err
	}
	// A state that has nothing newer has nothing that is missing here.
	s.loaded, s.missing = true, s.covered.IsZero() || last.After(s.covered)
	return nil
}

// list reads which segments there are.
func (s *shard) list() error {
	prefix := shardKey(rowSegment, s.id)
	it, err := dbOf(s.index).NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: after(prefix)})
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		seg, err := decodeSegment(it.Key(), it.Value())
		if err != nil {
			return errors.Join(err, it.Close())
		}
		s.segments = append(s.segments, seg)
		s.next = max(s.next, seg.number+1)
	}
	return it.Close()
}

// take takes in what was folded, and reports whether something was.
func (s *shard) take() (some bool, err error) {
	records, err := s.follower.Take(s.records)
	if s.index.o.Timeline != nil {
		s.timeline = s.index.o.Timeline(s.id)
	}
	if s.missed.Swap(false) || errors.Is(err, feed.ErrBehind) {
		if err := s.lose(); err != nil {
			return true, err
		}
	}
	err = s.takeIn(records, nil)
	clear(records) // their events are not needed any more
	s.records = records[:0]
	return len(records) > 0, err
}

// lose has the history read again from where it is known.
func (s *shard) lose() error {
	if !s.missing { // what was counted stays
		if s.live.last.After(s.after) {
			s.after = s.live.last
		}
		batch := dbOf(s.index).NewBatch()
		defer batch.Close()
		if err := errors.Join(s.ledger.write(s.index, batch, s.id), s.cover(batch, s.covered), batch.Commit(pebble.NoSync)); err != nil {
			return err
		}
	}
	s.missing, s.reading, s.counts = true, nil, nil
	return nil
}

// takeIn takes in records. The first one of which the state has to be asked opens a view for all
// that follow: each look at the state has what is in memory written first, which costs mail.
func (s *shard) takeIn(records []state.Record, v state.Reader) error {
	for i := range records {
		if !s.counted(&records[i], v) {
			var err error
			gone := s.view(func(v state.Reader) { err = s.takeIn(records[i:], v) })
			if gone != nil {
				return nil // without a replica nobody asks
			}
			return err
		}
		if err := s.add(&s.live, &records[i]); err != nil {
			return err
		}
	}
	return nil
}

// counted counts a record that was folded, unless it is or will be read from the history. It reports
// false if the state has to be asked where the message goes, and v is nil.
func (s *shard) counted(r *state.Record, v state.Reader) bool {
	if s.missing && (s.reading == nil || s.reading.until.IsZero() || !r.At.After(s.reading.until)) || s.count(r, s.timeline) {
		return true
	}
	if v == nil {
		return false
	}
	s.recall(v, r.ID)
	s.count(r, s.timeline)
	return true
}

// add takes in a record, and writes the segment if it is full.
func (s *shard) add(to *builder, r *state.Record) error {
	if to.full(r) {
		if err := s.write(to); err != nil {
			return err
		}
	}
	to.add(r)
	return nil
}

// write writes a segment, if there is something in it.
func (s *shard) write(b *builder) error {
	batch := dbOf(s.index).NewBatch()
	defer batch.Close()
	if b.count() > 0 {
		seg, err := b.write(batch, s.id, s.next)
		if err != nil {
			return err
		}
		s.segments = append(s.segments, seg)
		s.next++
	}
	if b == &s.live && !s.missing {
		until := s.covered
		if last := b.last.Add(-time.Millisecond); last.After(until) { // more may have happened in the last one
			until = last
		}
		if err := errors.Join(s.ledger.write(s.index, batch, s.id), s.cover(batch, until)); err != nil {
			return err
		}
	}
	b.reset()
	if err := batch.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("cannot write the search index: %w", err)
	}
	_, err := dbOf(s.index).AsyncFlush() // the less is read again after a crash
	return err
}

// cover notes that what happened until then is in segments, and that all that came is counted.
func (s *shard) cover(to setter, until time.Time) error {
	s.covered = until
	counted := s.after
	if s.live.last.After(counted) {
		counted = s.live.last
	}
	row := binary.BigEndian.AppendUint64(nil, uint64(max(until.UnixMilli(), 0)))
	return to.Set(shardKey(rowCovered, s.id), binary.BigEndian.AppendUint64(row, uint64(max(counted.UnixMilli(), 0))), pebble.NoSync)
}

// finish writes what is in memory, at the end of the process.
func (s *shard) finish() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.loaded {
		return nil
	}
	if _, err := s.take(); err != nil {
		return err
	}
	if err := s.write(&s.live); err != nil || s.missing || !s.live.last.After(s.covered) {
		return err
	}
	return s.cover(dbOf(s.index), s.live.last)
}

// prune deletes the segments of days whose history is gone.
func (s *shard) prune() error {
	err := s.view(func(r state.Reader) {
		s.first = keys.DayOf(state.LastTime(r))
		if days := state.Days(r); len(days) > 0 {
			s.first = min(days[0], s.first)
		}
	})
	if err != nil {
		return nil // it has just gone
	}
	kept := s.segments[:0]
	for _, seg := range s.segments {
		if seg.day >= s.first {
			kept = append(kept, seg)
		}
	}
	if len(kept) == len(s.segments) {
		return nil
	}
	s.segments = kept
	for _, row := range []byte{rowSegment, rowIDs, rowBucket, rowSet, rowOutcomes} {
		if err := dbOf(s.index).DeleteRange(shardKey(row, s.id), dayKey(row, s.id, s.first), pebble.NoSync); err != nil {
			return err
		}
	}
	return nil
}

// reading is how far the history was read.
type reading struct {
	builder
	sums ledger
	// since: messages of which nothing was recorded from then on are left out. until: what is
	// recorded later is in live.
	since, until time.Time
	// open: those that have ended are done with. day and past are the last that was read.
	open bool
	day  uint32
	past mail.MessageID
	// seen counts those that were read in this turn.
	seen int
}

// readAtOnce is how many messages are read before others have their turn.
const readAtOnce = 2000

// read goes on with reading the history, and reports whether there is more.
func (s *shard) read() (more bool, err error) {
	if s.reading == nil {
		s.reading = &reading{since: s.covered, day: keys.DayOf(s.covered), sums: ledger{after: s.after}}
	}
	p := s.reading
	p.seen = 0
	// A message's records stand in one segment, of the day on which it has ended.
	add := func(history []state.Record, day uint32) bool {
		p.sums.history(history, p.until, s.timeline)
		for i := range history {
			if keys.DayOf(history[i].At) != day {
				history[i].At = keys.DayEnd(day).Add(-time.Millisecond)
			}
			if err == nil {
				err = s.add(&p.builder, &history[i])
			}
		}
		return err == nil
	}
	viewed := s.view(func(r state.Reader) {
		if p.until.IsZero() {
			p.until = state.LastTime(r)
		}
		if !p.open {
			p.open = !p.ended(r, add)
		}
		more = !p.open || p.unended(r, add)
	})
	if err != nil || viewed != nil || more {
		return more && viewed == nil, err
	}
	if err := s.write(&p.builder); err != nil {
		return false, err
	}
	for h, o := range p.sums.counts {
		s.ledger.add(h, *o)
	}
	s.missing, s.reading, s.after = false, nil, p.until
	if p.until.After(s.covered) {
		s.covered = p.until
	}
	return false, s.write(&s.live)
}

// turn reports whether a message may be read in this turn.
func (p *reading) turn(id mail.MessageID) bool {
	if p.seen == readAtOnce {
		return false
	}
	p.seen++
	p.past = id
	return true
}

// ended reads messages that have ended, and reports whether there are more.
func (p *reading) ended(r state.Reader, add func([]state.Record, uint32) bool) (more bool) {
	for _, day := range state.Days(r) {
		if day < p.day {
			continue
		}
		if day > p.day {
			p.day, p.past = day, ""
		}
		state.Ended(r, day, p.past+"\x00", "~", func(e state.Past) bool {
			if more = !p.turn(e.ID); more {
				return false
			}
			return !p.since.IsZero() && e.Last().Before(p.since) || add(e.History(), day)
		})
		if more {
			return true
		}
	}
	p.past = ""
	return false
}

// unended reads open messages, and reports whether there are more.
func (p *reading) unended(r state.Reader, add func([]state.Record, uint32) bool) (more bool) {
	today := keys.DayOf(state.LastTime(r))
	state.Open(r, p.past, func(id mail.MessageID) bool {
		if more = !p.turn(id); more {
			return false
		}
		history, _ := state.History(r, id)
		return len(history) == 0 || history[len(history)-1].At.Before(p.since) || add(history, today)
	})
	return more
}
