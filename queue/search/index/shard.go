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

// shard is the index of one shard.
type shard struct {
	index    *Index
	id       uint16
	follower *feed.Follower[state.Record]
	// missed is set when records have bypassed the feed. It is atomic because the applier must not block.
	missed atomic.Bool
	// behind is set while the history is being read. That can take minutes, so searches do not wait.
	behind atomic.Bool

	mu     sync.Mutex
	loaded bool // the stored metadata has been read
	written
	// missing is set while the history after covered still has to be read.
	missing  bool
	backfill *backfill
	ledger
	// live collects newly applied records.
	live    builder
	records []state.Record // reusable buffer
	pruned  time.Time      // when expired segments were last deleted
	// timeline maps log timestamps to the hour in which outcomes really happened.
	timeline state.Timeline
}

// written describes the stored part of a shard's index.
type written struct {
	// covered is the time up to which all records are in stored segments, unless missing is set.
	covered  time.Time
	segments []segment
	next     uint32 // number of the next segment
	first    uint32 // first day whose history is kept
}

// view calls f with the shard's state. The index uses timestamps as positions in the log, so it
// reads them as they are stored.
func (s *shard) view(f func(state.Reader)) error {
	return s.index.o.View(s.id, func(r state.Reader) { f(state.WithRawTimestamps(r)) })
}

// reset discards the in-memory state after the store has been deleted.
func (s *shard) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.live.reset()
	s.live.last = time.Time{}
	s.ledger = ledger{}
	s.loaded = false
	s.written = written{}
	s.missing = false
	s.backfill = nil
}

// roundResult is the result of one indexing round.
type roundResult struct {
	// more is set if history remains to be read, and applied if new records were applied.
	more, applied bool
}

// pause returns how long to wait after a round that lasted elapsed. While mail is flowing, a backfill uses only
// about half of the time.
func (t roundResult) pause(elapsed time.Duration) time.Duration {
	switch {
	case !t.more:
		return interval
	case t.applied:
		return min(elapsed, interval)
	}
	return 0
}

// advance runs one round: it indexes new records, backfills some history if needed, and periodically prunes.
func (s *shard) advance() (done roundResult, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.load(); err != nil || !s.loaded {
		return done, err
	}
	done.applied, err = s.indexPending()
	if err != nil {
		return done, err
	}
	if s.missing {
		s.behind.Store(true)
		done.more, err = s.continueBackfill()
		if err != nil {
			return done, err
		}
	}
	s.behind.Store(s.missing)
	if time.Since(s.pruned) > time.Minute {
		s.pruned = time.Now()
		err = s.prune()
	}
	return done, err
}

// load reads the shard's stored metadata once, and determines whether a backfill is needed.
func (s *shard) load() error {
	if s.loaded {
		return nil
	}
	var last time.Time
	if s.view(func(r state.Reader) { last = state.LastTimestamp(r) }) != nil {
		return nil // the replica is not open yet
	}
	covered, err := s.index.get(shardKey(rowCovered, s.id))
	if err != nil {
		return err
	}
	if len(covered) == 16 {
		s.covered = time.UnixMilli(int64(binary.BigEndian.Uint64(covered))).UTC()
		s.after = time.UnixMilli(int64(binary.BigEndian.Uint64(covered[8:]))).UTC()
	} else if err := s.index.clear(s.id); err != nil { // the first backfill never finished
		return err
	}
	if err := s.loadSegments(); err != nil {
		return err
	}
	// If the state has no newer records, nothing is missing.
	s.loaded = true
	s.missing = s.covered.IsZero() || last.After(s.covered)
	return nil
}

// loadSegments reads the metadata of the shard's stored segments.
func (s *shard) loadSegments() error {
	prefix := shardKey(rowSegment, s.id)
	it, err := dbOf(s.index).NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: prefixEnd(prefix)})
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

// indexPending indexes the records waiting in the feed, and reports whether there were any.
func (s *shard) indexPending() (progressed bool, err error) {
	records, err := s.follower.Take(s.records)
	if s.index.o.Timeline != nil {
		s.timeline = s.index.o.Timeline(s.id)
	}
	if s.missed.Swap(false) || errors.Is(err, feed.ErrBehind) {
		if err := s.scheduleBackfill(); err != nil {
			return true, err
		}
	}
	err = s.indexRecords(records, nil)
	clear(records) // release the events
	s.records = records[:0]
	return len(records) > 0, err
}

// scheduleBackfill arranges for the history after covered to be reread, because records were missed.
func (s *shard) scheduleBackfill() error {
	if !s.missing { // keep the counts so far
		if s.live.last.After(s.after) {
			s.after = s.live.last
		}
		batch := dbOf(s.index).NewBatch()
		defer batch.Close()
		if err := errors.Join(s.ledger.write(s.index, batch, s.id), s.checkpoint(batch, s.covered), batch.Commit(pebble.NoSync)); err != nil {
			return err
		}
	}
	s.missing = true
	s.backfill = nil
	s.counts = nil
	return nil
}

// indexRecords counts and indexes records. The first one that needs the state opens a snapshot v for all the
// rest, because each snapshot forces buffered state to be written, which slows down mail.
func (s *shard) indexRecords(records []state.Record, v state.Reader) error {
	for i := range records {
		if !s.countOutcomes(&records[i], v) {
			var err error
			viewErr := s.view(func(v state.Reader) { err = s.indexRecords(records[i:], v) })
			if viewErr != nil {
				return nil // the replica is gone, so there are no searches
			}
			return err
		}
		if err := s.add(&s.live, &records[i]); err != nil {
			return err
		}
	}
	return nil
}

// countOutcomes counts an applied record, unless the backfill covers it. It returns false if it needs to look
// up the message's recipients and v is nil.
func (s *shard) countOutcomes(r *state.Record, v state.Reader) bool {
	if (s.missing && (s.backfill == nil || s.backfill.until.IsZero() || !r.At.After(s.backfill.until))) || s.count(r, s.timeline) {
		return true
	}
	if v == nil {
		return false
	}
	s.loadDomains(v, r.ID)
	s.count(r, s.timeline)
	return true
}

// add adds r to a builder, first writing the builder's segment if it is full.
func (s *shard) add(to *builder, r *state.Record) error {
	if to.full(r) {
		if err := s.write(to); err != nil {
			return err
		}
	}
	to.add(r)
	return nil
}

// write stores b's segment, if it is not empty, and resets b. For the live builder it also stores the outcomes
// and the checkpoint, unless a backfill is pending.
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
		if last := b.last.Add(-time.Millisecond); last.After(until) { // the last millisecond may gain more records
			until = last
		}
		if err := errors.Join(s.ledger.write(s.index, batch, s.id), s.checkpoint(batch, until)); err != nil {
			return err
		}
	}
	b.reset()
	if err := batch.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("cannot write the search index: %w", err)
	}
	_, err := dbOf(s.index).AsyncFlush() // reduces rereading after a crash
	return err
}

// checkpoint records that all records up to until are in segments, and that all received records are counted.
func (s *shard) checkpoint(to setter, until time.Time) error {
	s.covered = until
	counted := s.after
	if s.live.last.After(counted) {
		counted = s.live.last
	}
	row := binary.BigEndian.AppendUint64(nil, uint64(max(until.UnixMilli(), 0)))
	return to.Set(shardKey(rowCovered, s.id), binary.BigEndian.AppendUint64(row, uint64(max(counted.UnixMilli(), 0))), pebble.NoSync)
}

// finish writes the in-memory segment and the checkpoint at shutdown.
func (s *shard) finish() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.loaded {
		return nil
	}
	if _, err := s.indexPending(); err != nil {
		return err
	}
	if err := s.write(&s.live); err != nil || s.missing || !s.live.last.After(s.covered) {
		return err
	}
	return s.checkpoint(dbOf(s.index), s.live.last)
}

// prune deletes the rows of days whose history has expired.
func (s *shard) prune() error {
	err := s.view(func(r state.Reader) {
		s.first = keys.DayOf(state.LastTimestamp(r))
		if days := state.HistoryDays(r); len(days) > 0 {
			s.first = min(days[0], s.first)
		}
	})
	if err != nil {
		return nil // the replica has just been removed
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
	// The space is freed only after a flush, and without new mail nothing else causes one.
	_, err = dbOf(s.index).AsyncFlush()
	return err
}

// backfill is the progress of indexing the stored history.
type backfill struct {
	builder
	sums ledger
	// Messages whose last record is before since are skipped. Records after until go to the live builder.
	since, until time.Time
	// queuedPhase is set once the completed messages are done. day and lastID are the position of the last message
	// read.
	queuedPhase bool
	day         uint32
	lastID      mail.MessageID
	// seen counts the messages read in this round.
	seen int
}

// backfillBatch is the number of messages read per round.
const backfillBatch = 2000

// continueBackfill indexes the next batch of the history, and reports whether more remains.
func (s *shard) continueBackfill() (more bool, err error) {
	if s.backfill == nil {
		s.backfill = &backfill{since: s.covered, day: keys.DayOf(s.covered), sums: ledger{after: s.after}}
	}
	p := s.backfill
	p.seen = 0
	// A message's records are filed under the day on which it completed.
	add := func(history []state.Record, day uint32) bool {
		p.sums.countHistory(history, p.until, s.timeline)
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
			p.until = state.LastTimestamp(r)
		}
		if !p.queuedPhase {
			p.queuedPhase = !p.readCompleted(r, add)
		}
		more = !p.queuedPhase || p.readQueued(r, add)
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
	s.missing = false
	s.backfill = nil
	s.after = p.until
	if p.until.After(s.covered) {
		s.covered = p.until
	}
	return false, s.write(&s.live)
}

// admit reports whether this round has room for another message, and if so advances the position to id.
func (b *backfill) admit(id mail.MessageID) bool {
	if b.seen == backfillBatch {
		return false
	}
	b.seen++
	b.lastID = id
	return true
}

// readCompleted passes the next completed messages to add, and reports whether more remain.
func (b *backfill) readCompleted(r state.Reader, add func([]state.Record, uint32) bool) (more bool) {
	for _, day := range state.HistoryDays(r) {
		if day < b.day {
			continue
		}
		if day > b.day {
			b.day = day
			b.lastID = ""
		}
		state.EachCompleted(r, day, b.lastID+"\x00", "~", func(e state.CompletedMessage) bool {
			more = !b.admit(e.ID)
			if more {
				return false
			}
			return (!b.since.IsZero() && e.Last().Before(b.since)) || add(e.History(), day)
		})
		if more {
			return true
		}
	}
	b.lastID = ""
	return false
}

// readQueued passes the next queued messages to add, and reports whether more remain.
func (b *backfill) readQueued(r state.Reader, add func([]state.Record, uint32) bool) (more bool) {
	today := keys.DayOf(state.LastTimestamp(r))
	state.EachQueued(r, b.lastID, func(id mail.MessageID) bool {
		more = !b.admit(id)
		if more {
			return false
		}
		history, _ := state.History(r, id)
		return len(history) == 0 || history[len(history)-1].At.Before(b.since) || add(history, today)
	})
	return more
}
