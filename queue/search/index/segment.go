package index

import (
	"encoding/binary"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

const (
	// mostMessages is how many messages a segment has at most. Sixteen bits count them.
	mostMessages = 32768
	// mostPostings bounds the memory of one that is being collected: messages to many recipients
	// have many marks.
	mostPostings = 4 << 20
	// A mark that one message in commonShare of the segment has is kept as a set, which is shorter;
	// inSet stands for the number of a message then.
	inSet       = 0xffff
	commonShare = 48
	// idsInRow is how many ids share a row.
	idsInRow = 128
	// A bucket is the postings of a segment whose marks begin alike, about postingsInBucket.
	postingsInBucket = 256
	mostBucketBits   = 12
	postingLength    = 6
)

// segment is what is known of a segment without reading it.
type segment struct {
	day    uint32
	number uint32
	// bits tells buckets apart; count is how many messages there are.
	bits  uint8
	count uint32
	// oldest and newest are the least and the highest id.
	oldest, newest mail.MessageID
}

// plainID is an id that keeps nothing in memory, and is nothing to the garbage collector.
type plainID [keys.IDLength]byte

func plain(id mail.MessageID) (p plainID) {
	copy(p[:], id)
	return p
}

// builder collects a segment. It belongs to who has the lock of its shard.
type builder struct {
	marker
	day   uint32
	ids   []byte // one behind the other
	known map[plainID]uint16
	// postings are 48 bits of a mark and 16 of the message's number.
	postings []uint64
	// last is the newest time of a record.
	last time.Time
}

// full reports whether a record has to go into the next segment.
func (b *builder) full(r *state.Record) bool {
	return b.count() == mostMessages || len(b.postings) >= mostPostings || b.count() > 0 && keys.DayOf(r.At) != b.day
}

func (b *builder) count() int { return len(b.ids) / keys.IDLength }

// add takes what is new of a message. It must not be full.
func (b *builder) add(r *state.Record) {
	marks := b.event(r.Event)
	b.last = r.At
	if len(marks) == 0 {
		return
	}
	n, ok := b.known[plain(r.ID)]
	if !ok {
		if b.known == nil {
			b.known = map[plainID]uint16{}
		}
		if b.count() == 0 {
			b.day = keys.DayOf(r.At)
		}
		n = uint16(b.count())
		b.ids = append(b.ids, r.ID...)
		b.known[plain(r.ID)] = n
	}
	if len(b.postings)+len(marks) > cap(b.postings) { // append copies five times as much
		b.postings = slices.Grow(b.postings, max(len(b.postings), len(marks), mostMessages))
	}
	for _, mark := range marks {
		b.postings = append(b.postings, mark&^0xffff|uint64(n))
	}
}

func (b *builder) id(n uint16) mail.MessageID {
	at := int(n) * keys.IDLength
	return mail.MessageID(b.ids[at : at+keys.IDLength])
}

// reset begins the next segment.
func (b *builder) reset() {
	clear(b.known)
	b.ids, b.postings = b.ids[:0], b.postings[:0]
}

// write puts the segment into a batch.
func (b *builder) write(to setter, shard uint16, number uint32) (segment, error) {
	s := segment{day: b.day, number: number, count: uint32(b.count()), oldest: b.id(0), newest: b.id(0)}
	for n := range b.count() {
		id := b.id(uint16(n))
		s.oldest, s.newest = min(s.oldest, id), max(s.newest, id)
	}
	for len(b.postings)>>s.bits > postingsInBucket && s.bits < mostBucketBits {
		s.bits++
	}
	for row, ids := 0, b.ids; len(ids) > 0; row++ {
		part := ids[:min(len(ids), idsInRow*keys.IDLength)]
		if err := to.Set(idsKey(shard, s, uint16(row)), part, nil); err != nil {
			return s, err
		}
		ids = ids[len(part):]
	}
	var row []byte
	for _, bucket := range b.buckets(s.bits) {
		if len(bucket) == 0 {
			continue
		}
		first, sets := bucket[0], b.common(bucket)
		for mark, common := range sets {
			if err := to.Set(setKey(shard, s, mark), common.encode(), nil); err != nil {
				return s, err
			}
		}
		row = appendBucket(row[:0], bucket, sets)
		if err := to.Set(bucketKey(shard, s, first), row, nil); err != nil {
			return s, err
		}
	}
	return s, to.Set(segmentKey(shard, s), s.encode(), nil)
}

// buckets divides the postings by the first bits of their marks.
func (b *builder) buckets(bits uint8) [][]uint64 {
	ends := make([]int, 1<<bits+1)
	for _, p := range b.postings {
		ends[p>>(64-bits)+1]++
	}
	for i := range len(ends) - 1 {
		ends[i+1] += ends[i]
	}
	sorted, at := make([]uint64, len(b.postings)), slices.Clone(ends)
	for _, p := range b.postings {
		bucket := p >> (64 - bits)
		sorted[at[bucket]] = p
		at[bucket]++
	}
	list := make([][]uint64, 1<<bits)
	for i := range list {
		list[i] = sorted[ends[i]:ends[i+1]]
	}
	return list
}

// markOf is the mark of a posting or, for whom that is enough, of a whole mark.
func markOf(posting uint64) uint64 { return posting &^ 0xffff }

// common are the marks of a bucket that many messages have, and which.
func (b *builder) common(bucket []uint64) map[uint64]set {
	many := max(b.count()/commonShare, postingsInBucket)
	if len(bucket) <= many {
		return nil
	}
	counts := map[uint64]int{}
	for _, p := range bucket {
		counts[markOf(p)]++
	}
	sets := map[uint64]set{}
	for mark, n := range counts {
		if n > many {
			sets[mark] = newSet(b.count())
		}
	}
	for _, p := range bucket {
		if common := sets[markOf(p)]; common != nil {
			common.add(uint16(p))
		}
	}
	return sets
}

// appendBucket encodes postings: 32 bits of the mark, from the seventeenth, and the number of the
// message.
func appendBucket(row []byte, bucket []uint64, sets map[uint64]set) []byte {
	add := func(mark uint64, n uint16) {
		row = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(row, uint32(mark>>16)), n)
	}
	for mark := range sets {
		add(mark, inSet)
	}
	for _, p := range bucket {
		if sets[markOf(p)] == nil {
			add(p, uint16(p))
		}
	}
	return row
}

// hits adds to a set the messages that a bucket has of the mark. It reports whether they are in a
// set of their own instead.
func (s set) hits(row []byte, mark uint64) (common bool) {
	want := uint32(mark >> 16)
	for ; len(row) >= postingLength; row = row[postingLength:] {
		if binary.BigEndian.Uint32(row) != want {
			continue
		}
		n := binary.BigEndian.Uint16(row[4:])
		if n == inSet {
			return true
		}
		s.add(n)
	}
	return false
}
