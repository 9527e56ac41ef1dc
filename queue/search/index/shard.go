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
	// backfilling is set while the history is being read. That can take minutes, so searches do not wait.
	backfilling atomic.Bool

	mu     sync.Mutex
	loaded bool // the stored metadata has been read
	storedIndex
	// needsBackfill is set while the history after covered still has to be read.
	needsBackfill bool
	backfill      *backfill
	outcomeCounter
	// live collects newly applied records.
	live     segmentBuilder
	records  []state.Record // reusable buffer
	prunedAt time.Time      // when expired segments were last deleted
	// timeline maps log timestamps to the hour in which outcomes really happened.
	timeline state.Timeline
}

// storedIndex describes the stored part of a shard's index.
type storedIndex struct {
	// coveredUntil is the time up to which all records are in stored segments, unless missing is set.
	coveredUntil time.Time
	segments     []segment
	nextSegment  uint32 // number of the next segment
	firstDay     uint32 // firstDay day whose history is kept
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
	s.live.lastTimestamp = time.Time{}
	s.outcomeCounter = outcomeCounter{}
	s.loaded = false
	s.storedIndex = storedIndex{}
	s.needsBackfill = false
	s.backfill = nil
}

// roundResult is the result of one indexing round.
type roundResult struct {
	// more is set if history remains to be read, and applied if new records were applied.
	more, applied bool
	// congested is set if inbound mail is waiting for the node.
	congested bool
}

// On a congested node, a backfill pauses for congestedPauseFactor times the duration of a round. maxCongestedPause keeps
// the new records from exceeding maxPendingRecords meanwhile.
const (
	congestedPauseFactor = 19
	maxCongestedPause    = 5 * time.Second
)

// pause returns how long to wait after a round that lasted elapsed. While mail is flowing, a backfill uses only
// about half of the time, and much less on a congested node.
func (t roundResult) pause(elapsed time.Duration) time.Duration {
	switch {
	case !t.more:
		return indexInterval
	case t.congested:
		return min(elapsed*congestedPauseFactor, maxCongestedPause)
	case t.applied:
		return min(elapsed, indexInterval)
	}
	return 0
}

// runRound runs one round: it indexes new records, backfills some history if needed, and periodically prunes.
func (s *shard) runRound() (result roundResult, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.load(); err != nil || !s.loaded {
		return result, err
	}
	result.applied, err = s.indexPending()
	if err != nil {
		return result, err
	}
	if s.needsBackfill {
		s.backfilling.Store(true)
		result.more, err = s.continueBackfill()
		if err != nil {
			return result, err
		}
	}
	s.backfilling.Store(s.needsBackfill)
	if time.Since(s.prunedAt) > time.Minute {
		s.prunedAt = time.Now()
		err = s.prune()
	}
	return result, err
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
		s.coveredUntil = time.UnixMilli(int64(binary.BigEndian.Uint64(covered))).UTC()
		s.countedUntil = time.UnixMilli(int64(binary.BigEndian.Uint64(covered[8:]))).UTC()
	} else if err := s.index.clear(s.id); err != nil { // the first backfill never finished
		return err
	}
	if err := s.loadSegments(); err != nil {
		return err
	}
	// If the state has no newer records, nothing is missing.
	s.loaded = true
	s.needsBackfill = s.coveredUntil.IsZero() || last.After(s.coveredUntil)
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
		s.nextSegment = max(s.nextSegment, seg.number+1)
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
	if !s.needsBackfill { // keep the counts so far
		if s.live.lastTimestamp.After(s.countedUntil) {
			s.countedUntil = s.live.lastTimestamp
		}
		batch := dbOf(s.index).NewBatch()
		defer batch.Close()
		if err := errors.Join(s.outcomeCounter.write(s.index, batch, s.id), s.checkpoint(batch, s.coveredUntil), batch.Commit(pebble.NoSync)); err != nil {
			return err
		}
	}
	s.needsBackfill = true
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
	if (s.needsBackfill && (s.backfill == nil || s.backfill.until.IsZero() || !r.At.After(s.backfill.until))) || s.count(r, s.timeline) {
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
func (s *shard) add(target *segmentBuilder, r *state.Record) error {
	if target.isFullFor(r) {
		if err := s.write(target); err != nil {
			return err
		}
	}
	target.add(r)
	return nil
}

// write stores b's segment, if it is not empty, and resets b. For the live builder it also stores the outcomes
// and the checkpoint, unless a backfill is pending.
func (s *shard) write(b *segmentBuilder) error {
	batch := dbOf(s.index).NewBatch()
	defer batch.Close()
	if b.count() > 0 {
		seg, err := b.write(batch, s.id, s.nextSegment)
		if err != nil {
			return err
		}
		s.segments = append(s.segments, seg)
		s.nextSegment++
	}
	if b == &s.live && !s.needsBackfill {
		until := s.coveredUntil
		if last := b.lastTimestamp.Add(-time.Millisecond); last.After(until) { // the last millisecond may gain more records
			until = last
		}
		if err := errors.Join(s.outcomeCounter.write(s.index, batch, s.id), s.checkpoint(batch, until)); err != nil {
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
func (s *shard) checkpoint(out setter, until time.Time) error {
	s.coveredUntil = until
	counted := s.countedUntil
	if s.live.lastTimestamp.After(counted) {
		counted = s.live.lastTimestamp
	}
	row := binary.BigEndian.AppendUint64(nil, uint64(max(until.UnixMilli(), 0)))
	return out.Set(shardKey(rowCovered, s.id), binary.BigEndian.AppendUint64(row, uint64(max(counted.UnixMilli(), 0))), pebble.NoSync)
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
	if err := s.write(&s.live); err != nil || s.needsBackfill || !s.live.lastTimestamp.After(s.coveredUntil) {
		return err
	}
	return s.checkpoint(dbOf(s.index), s.live.lastTimestamp)
}

// prune deletes the rows of days whose history has expired.
func (s *shard) prune() error {
	err := s.view(func(r state.Reader) {
		s.firstDay = keys.DayOf(state.LastTimestamp(r))
		if days := state.HistoryDays(r); len(days) > 0 {
			s.firstDay = min(days[0], s.firstDay)
		}
	})
	if err != nil {
		return nil // the replica has just been removed
	}
	kept := s.segments[:0]
	for _, seg := range s.segments {
		if seg.day >= s.firstDay {
			kept = append(kept, seg)
		}
	}
	if len(kept) == len(s.segments) {
		return nil
	}
	s.segments = kept
	for _, row := range []byte{rowSegment, rowIDs, rowBucket, rowBitmap, rowOutcomes} {
		if err := dbOf(s.index).DeleteRange(shardKey(row, s.id), dayKey(row, s.id, s.firstDay), pebble.NoSync); err != nil {
			return err
		}
	}
	// The space is freed only after a flush, and without new mail nothing else causes one.
	_, err = dbOf(s.index).AsyncFlush()
	return err
}

// backfill is the progress of indexing the stored history.
type backfill struct {
	segmentBuilder
	outcomes outcomeCounter
	// Messages whose last record is before since are skipped. Records after until go to the live builder.
	since, until time.Time
	// queuedPhase is set once the completed messages are done. day and lastID are the position of the last message
	// read.
	queuedPhase bool
	day         uint32
	lastID      mail.MessageID
	// messagesRead counts the messages read in this round.
	messagesRead int
}

// backfillBatch is the number of messages read per round.
const backfillBatch = 2000

// continueBackfill indexes the next batch of the history, and reports whether more remains.
func (s *shard) continueBackfill() (more bool, err error) {
	if s.backfill == nil {
		s.backfill = &backfill{since: s.coveredUntil, day: keys.DayOf(s.coveredUntil), outcomes: outcomeCounter{countedUntil: s.countedUntil}}
	}
	p := s.backfill
	p.messagesRead = 0
	// A message's records are filed under the day on which it completed.
	add := func(history []state.Record, day uint32) bool {
		p.outcomes.countHistory(history, p.until, s.timeline)
		for i := range history {
			if keys.DayOf(history[i].At) != day {
				history[i].At = keys.DayEnd(day).Add(-time.Millisecond)
			}
			if err == nil {
				err = s.add(&p.segmentBuilder, &history[i])
			}
		}
		return err == nil
	}
	viewErr := s.view(func(r state.Reader) {
		if p.until.IsZero() {
			p.until = state.LastTimestamp(r)
		}
		if !p.queuedPhase {
			p.queuedPhase = !p.readCompleted(r, add)
		}
		more = !p.queuedPhase || p.readQueued(r, add)
	})
	if err != nil || viewErr != nil || more {
		return more && viewErr == nil, err
	}
	if err := s.write(&p.segmentBuilder); err != nil {
		return false, err
	}
	for h, o := range p.outcomes.counts {
		s.outcomeCounter.add(h, *o)
	}
	s.needsBackfill = false
	s.backfill = nil
	s.countedUntil = p.until
	if p.until.After(s.coveredUntil) {
		s.coveredUntil = p.until
	}
	return false, s.write(&s.live)
}

// admit reports whether this round has room for another message, and if so advances the position to id.
func (b *backfill) admit(id mail.MessageID) bool {
	if b.messagesRead == backfillBatch {
		return false
	}
	b.messagesRead++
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
		// The range starts just after lastID, and "~" sorts after every ID.
		state.EachCompleted(r, day, b.lastID+"\x00", "~", func(e state.CompletedMessage) bool {
			more = !b.admit(e.ID)
			if more {
				return false
			}
			return (!b.since.IsZero() && e.LastRecordAt().Before(b.since)) || add(e.History(), day)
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
