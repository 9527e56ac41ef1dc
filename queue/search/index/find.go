package index

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"quorumta/mail"
	"quorumta/queue/state/keys"
)

// ErrNotReady means that the index cannot answer now, so the caller must scan the history.
var ErrNotReady = errors.New("the search index is not ready")

// CandidateIterator iterates over the candidates of an index search in one shard. It is not safe for concurrent use.
type CandidateIterator struct {
	index  *Index
	db     any // the database that holds the segments
	shard  uint16
	clause Clause
	before mail.MessageID
	// segments remain to be read, sorted by their newest message, descending.
	segments []segment
	days     map[uint32]map[uint32]bitmap
	// candidates holds the IDs found but not yet returned, ascending.
	candidates   []mail.MessageID
	coveredSince time.Time
}

// Find starts a search for messages that may satisfy all clauses, with IDs below before and not older than
// from. queuedCount is the number of queued messages. It uses only the most selective clause, because the caller
// checks every candidate anyway. It fails with ErrNotReady if scanning the history is better.
func (x *Index) Find(id uint16, clauses []Clause, queuedCount int, from time.Time, before mail.MessageID) (*CandidateIterator, error) {
	s := x.shard(id)
	if s == nil || len(clauses) == 0 || s.backfilling.Load() {
		return nil, ErrNotReady
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.db == nil || x.failure() != nil {
		return nil, ErrNotReady
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.loaded || s.needsBackfill {
		return nil, ErrNotReady
	}
	if _, err := s.indexPending(); err != nil {
		x.fail(err)
		return nil, ErrNotReady
	}
	if s.needsBackfill {
		return nil, ErrNotReady
	}
	w := &CandidateIterator{index: x, db: x.db, shard: id, before: before, coveredSince: keys.DayEnd(s.firstDay - 1)}
	for _, seg := range s.segments {
		if seg.oldest < before && !seg.newest.Time().Before(from) {
			w.segments = append(w.segments, seg)
		}
	}
	slices.SortFunc(w.segments, func(a, b segment) int { return strings.Compare(string(b.newest), string(a.newest)) })
	if !w.chooseClause(clauses, queuedCount, &s.live) {
		return nil, ErrNotReady
	}
	for n := range s.live.find(w.clause).all() {
		w.candidates = append(w.candidates, s.live.id(n))
	}
	slices.Sort(w.candidates)
	return w, nil
}

// find returns the messages of the in-memory segment that match c.
func (b *segmentBuilder) find(c Clause) bitmap {
	found := newBitmap(b.count())
	for i, hashes := range c.Hashes {
		matches := newBitmap(b.count())
		// A scope has a hash for each of its applications. The filter spares most postings the map if there are few.
		wanted := make(map[uint64]bool, len(hashes))
		var filter [256]bool
		for _, hash := range hashes {
			wanted[hashOf(hash)] = true
			filter[hash>>56] = true
		}
		for _, p := range b.postings {
			if filter[p>>56] && wanted[hashOf(p)] {
				matches.add(uint16(p))
			}
		}
		if i == 0 {
			found = matches
		}
		found.intersect(matches)
	}
	return found
}

// minSelectivity is the ratio of messages to candidates below which a scan is faster.
const minSelectivity = 8

// chooseClause selects the clause with the fewest candidates in the newest day. It returns false if there are
// too many, or on a read error.
func (w *CandidateIterator) chooseClause(clauses []Clause, queuedCount int, live *segmentBuilder) bool {
	best := CandidateIterator{}
	fewest := -1
	messages := live.count()
	for _, seg := range w.segments {
		if seg.day == w.segments[0].day {
			messages += int(seg.count)
		}
	}
	for _, c := range clauses {
		w.clause = c
		w.days = nil
		n := live.find(c).count()
		if c.MayMatchQueued {
			n += queuedCount
		}
		if len(w.segments) > 0 {
			if _, err := w.hits(w.segments[0]); err != nil {
				w.index.fail(err)
				return false
			}
			for _, hits := range w.days[w.segments[0].day] {
				n += hits.count()
			}
		}
		if fewest < 0 || n < fewest {
			best = *w
			fewest = n
		}
	}
	w.clause = best.clause
	w.days = best.days
	// Use the index if the candidates are few, or a small fraction of the messages. Otherwise a scan is faster.
	return fewest < 1000 || fewest < messages/minSelectivity
}

// MayMatchQueued reports whether any queued message may match. If so, the caller must Add them all.
func (w *CandidateIterator) MayMatchQueued() bool { return w.clause.MayMatchQueued }

// Add adds candidates to the walk.
func (w *CandidateIterator) Add(ids []mail.MessageID) {
	w.candidates = append(w.candidates, ids...)
	slices.Sort(w.candidates)
}

// CoveredSince returns the time before which accepted messages may be missing from the index.
func (w *CandidateIterator) CoveredSince() time.Time { return w.coveredSince }

// Next returns the next candidate, newest first, or "" at the end.
func (w *CandidateIterator) Next() (mail.MessageID, error) {
	for {
		for n := len(w.candidates); n > 0; n = len(w.candidates) {
			id := w.candidates[n-1]
			if len(w.segments) > 0 && id <= w.segments[0].newest {
				break // an unread segment may hold a newer one
			}
			w.candidates = w.candidates[:n-1]
			if id >= w.before || (n > 1 && w.candidates[n-2] == id) {
				continue
			}
			return id, nil
		}
		if len(w.segments) == 0 {
			return "", nil
		}
		if err := w.readNextSegment(); err != nil {
			if !errors.Is(err, ErrNotReady) {
				w.index.fail(err)
			}
			return "", err
		}
	}
}

// readNextSegment adds the candidates of the next segment.
func (w *CandidateIterator) readNextSegment() error {
	w.index.mu.RLock()
	defer w.index.mu.RUnlock()
	if w.index.db != w.db { // the index is being rebuilt
		return ErrNotReady
	}
	seg := w.segments[0]
	w.segments = w.segments[1:]
	hits, err := w.hits(seg)
	if err != nil {
		return err
	}
	var ids []byte
	row := -1
	for n := range hits.all() {
		if int(n)/idsPerRow != row {
			row = int(n) / idsPerRow
			ids, err = w.index.get(idsKey(w.shard, seg, uint16(row)))
			if err != nil {
				return err
			}
			if ids == nil { // the day has just expired, or the index is being rebuilt
				return ErrNotReady
			}
		}
		at := int(n) % idsPerRow * keys.IDLength
		if at+keys.IDLength > len(ids) {
			return errCorruptRow
		}
		w.candidates = append(w.candidates, mail.MessageID(ids[at:at+keys.IDLength]))
	}
	slices.Sort(w.candidates)
	return nil
}

// hits returns the messages of a segment that match the clause. It reads and caches the whole day, because a
// day's segments are stored together.
func (w *CandidateIterator) hits(seg segment) (bitmap, error) {
	if day, ok := w.days[seg.day]; ok {
		return day[seg.number], nil
	}
	wanted := map[uint32]segment{}
	for _, other := range w.segments {
		if other.day == seg.day {
			wanted[other.number] = other
		}
	}
	wanted[seg.number] = seg
	var day map[uint32]bitmap
	for i, hashes := range w.clause.Hashes {
		matches, err := w.matchAny(seg.day, hashes, wanted)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			day = matches
		}
		for number, hits := range day {
			hits.intersect(matches[number])
			if hits.count() == 0 {
				delete(day, number)
			}
		}
		// Segments without matches can be skipped for the next word.
		maps.DeleteFunc(wanted, func(number uint32, _ segment) bool { return day[number] == nil })
	}
	if w.days == nil {
		w.days = map[uint32]map[uint32]bitmap{}
	}
	w.days[seg.day] = day
	return day[seg.number], nil
}

// matchAny returns, by segment number, the messages in a day's wanted segments that have any of the hashes.
func (w *CandidateIterator) matchAny(day uint32, hashes []uint64, wanted map[uint32]segment) (map[uint32]bitmap, error) {
	found := map[uint32]bitmap{}
	for _, hash := range hashes {
		read := map[uint16]bool{}
		for _, seg := range wanted {
			if bucket := bucketPrefix(hash, seg.bucketBits); !read[bucket] {
				read[bucket] = true
				if err := w.scanBuckets(day, bucket, hash, wanted, found); err != nil {
					return nil, err
				}
			}
		}
	}
	return found, nil
}

// scanBuckets reads a day's buckets with the prefix bucket, and adds the messages that have hash to into.
func (w *CandidateIterator) scanBuckets(day uint32, bucket uint16, hash uint64, segmentsByNumber map[uint32]segment, into map[uint32]bitmap) error {
	prefix := binary.BigEndian.AppendUint16(dayKey(rowBucket, w.shard, day), bucket)
	it, err := dbOf(w.index).NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: prefixEnd(prefix)})
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		number := binary.BigEndian.Uint32(it.Key()[len(prefix):])
		seg, found := segmentsByNumber[number]
		if !found || bucketPrefix(hash, seg.bucketBits) != bucket {
			continue
		}
		hits := into[number]
		if hits == nil {
			hits = newBitmap(int(seg.count))
		}
		if hits.addFromBucket(it.Value(), hash) {
			row, err := w.index.get(bitmapKey(w.shard, seg, hash))
			if err != nil {
				return errors.Join(err, it.Close())
			}
			hits.union(decodeBitmap(row))
		}
		if hits.count() > 0 {
			into[number] = hits
		}
	}
	return it.Close()
}
