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
	// maxMessages limits the messages in a segment, so that their numbers fit in 16 bits.
	maxMessages = 32768
	// maxPostings limits the memory of a segment being built, since messages with many recipients have many
	// hashes.
	maxPostings = 4 << 20
	// A hash shared by more than 1 in commonDivisor messages of a segment is stored as a bitmap, which is
	// smaller. Its posting then has storedAsBitmap as the message number.
	storedAsBitmap = 0xffff
	commonDivisor  = 48
	// idsPerRow is the number of IDs per row.
	idsPerRow = 128
	// A bucket holds a segment's postings whose hashes share a prefix, about postingsPerBucket of them.
	postingsPerBucket = 256
	maxBucketBits     = 12
	postingLength     = 6
)

// segment is the metadata of a stored segment.
type segment struct {
	day    uint32
	number uint32
	// bucketBits is the length of the bucket prefix, and count is the number of messages.
	bucketBits uint8
	count      uint32
	// oldest and newest are the lowest and highest IDs.
	oldest, newest mail.MessageID
}

// plainID is a message ID without pointers, so it pins no memory and costs the garbage collector nothing.
type plainID [keys.IDLength]byte

// toPlainID copies id into a plainID.
func toPlainID(id mail.MessageID) (p plainID) {
	copy(p[:], id)
	return p
}

// segmentBuilder accumulates a segment in memory. It is guarded by its shard's mutex.
type segmentBuilder struct {
	termHasher
	day        uint32
	ids        []byte // concatenated message IDs
	numberByID map[plainID]uint16
	// Each posting is the top 48 bits of a hash and a 16-bit message number.
	postings []uint64
	// lastTimestamp is the timestamp of the newest record.
	lastTimestamp time.Time
}

// isFullFor reports whether r must go into a new segment, because of size or a change of day.
func (b *segmentBuilder) isFullFor(r *state.Record) bool {
	return b.count() == maxMessages || len(b.postings) >= maxPostings || (b.count() > 0 && keys.DayOf(r.At) != b.day)
}

// count returns the number of messages in the segment.
func (b *segmentBuilder) count() int { return len(b.ids) / keys.IDLength }

// add adds the postings for r. The builder must not be full.
func (b *segmentBuilder) add(r *state.Record) {
	hashes := b.eventHashes(r.Event)
	b.lastTimestamp = r.At
	if len(hashes) == 0 {
		return
	}
	n, ok := b.numberByID[toPlainID(r.ID)]
	if !ok {
		if b.numberByID == nil {
			b.numberByID = map[plainID]uint16{}
		}
		if b.count() == 0 {
			b.day = keys.DayOf(r.At)
		}
		n = uint16(b.count())
		b.ids = append(b.ids, r.ID...)
		b.numberByID[toPlainID(r.ID)] = n
	}
	if len(b.postings)+len(hashes) > cap(b.postings) { // append's growth would copy five times as much
		b.postings = slices.Grow(b.postings, max(len(b.postings), len(hashes), maxMessages))
	}
	for _, hash := range hashes {
		b.postings = append(b.postings, hash&^0xffff|uint64(n))
	}
}

// id returns the ID of message number n.
func (b *segmentBuilder) id(n uint16) mail.MessageID {
	at := int(n) * keys.IDLength
	return mail.MessageID(b.ids[at : at+keys.IDLength])
}

// reset empties the builder for the next segment.
func (b *segmentBuilder) reset() {
	clear(b.numberByID)
	b.ids = b.ids[:0]
	b.postings = b.postings[:0]
}

// write stores the segment's rows under the given number, and returns its metadata.
func (b *segmentBuilder) write(out setter, shard uint16, number uint32) (segment, error) {
	s := segment{day: b.day, number: number, count: uint32(b.count()), oldest: b.id(0), newest: b.id(0)}
	for n := range b.count() {
		id := b.id(uint16(n))
		s.oldest = min(s.oldest, id)
		s.newest = max(s.newest, id)
	}
	for len(b.postings)>>s.bucketBits > postingsPerBucket && s.bucketBits < maxBucketBits {
		s.bucketBits++
	}
	for row, ids := 0, b.ids; len(ids) > 0; row++ {
		part := ids[:min(len(ids), idsPerRow*keys.IDLength)]
		if err := out.Set(idsKey(shard, s, uint16(row)), part, nil); err != nil {
			return s, err
		}
		ids = ids[len(part):]
	}
	var row []byte
	for _, bucket := range b.buckets(s.bucketBits) {
		if len(bucket) == 0 {
			continue
		}
		first := bucket[0]
		sets := b.commonHashes(bucket)
		for hash, common := range sets {
			if err := out.Set(bitmapKey(shard, s, hash), common.encode(), nil); err != nil {
				return s, err
			}
		}
		row = appendBucket(row[:0], bucket, sets)
		if err := out.Set(bucketKey(shard, s, first), row, nil); err != nil {
			return s, err
		}
	}
	return s, out.Set(segmentKey(shard, s), s.encode(), nil)
}

// buckets partitions the postings by the top bits of their hashes.
func (b *segmentBuilder) buckets(bits uint8) [][]uint64 {
	// This is a counting sort: bucket i occupies sorted[bounds[i]:bounds[i+1]].
	bounds := make([]int, 1<<bits+1)
	for _, p := range b.postings {
		bounds[p>>(64-bits)+1]++
	}
	for i := range len(bounds) - 1 {
		bounds[i+1] += bounds[i]
	}
	sorted := make([]uint64, len(b.postings))
	nextFree := slices.Clone(bounds)
	for _, p := range b.postings {
		bucket := p >> (64 - bits)
		sorted[nextFree[bucket]] = p
		nextFree[bucket]++
	}
	list := make([][]uint64, 1<<bits)
	for i := range list {
		list[i] = sorted[bounds[i]:bounds[i+1]]
	}
	return list
}

// hashOf returns the top 48 bits of a posting or hash, which are the ones that are compared.
func hashOf(posting uint64) uint64 { return posting &^ 0xffff }

// commonHashes returns a bitmap for each hash in the bucket that many messages share.
func (b *segmentBuilder) commonHashes(bucket []uint64) map[uint64]bitmap {
	threshold := max(b.count()/commonDivisor, postingsPerBucket)
	if len(bucket) <= threshold {
		return nil
	}
	counts := map[uint64]int{}
	for _, p := range bucket {
		counts[hashOf(p)]++
	}
	sets := map[uint64]bitmap{}
	for hash, n := range counts {
		if n > threshold {
			sets[hash] = newBitmap(b.count())
		}
	}
	for _, p := range bucket {
		if common := sets[hashOf(p)]; common != nil {
			common.add(uint16(p))
		}
	}
	return sets
}

// appendBucket appends the encoded postings of a bucket to row. Each is bits 16 to 47 of the hash and the
// message number.
func appendBucket(row []byte, bucket []uint64, sets map[uint64]bitmap) []byte {
	add := func(hash uint64, n uint16) {
		row = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(row, uint32(hash>>16)), n)
	}
	for hash := range sets {
		add(hash, storedAsBitmap)
	}
	for _, p := range bucket {
		if sets[hashOf(p)] == nil {
			add(p, uint16(p))
		}
	}
	return row
}

// addFromBucket adds the messages that have hash in an encoded bucket. It returns true if they are stored in a
// separate bitmap instead.
func (s bitmap) addFromBucket(row []byte, hash uint64) (common bool) {
	want := uint32(hash >> 16) // a stored posting is bits 16 to 47 of the hash, and a 16-bit message number
	for ; len(row) >= postingLength; row = row[postingLength:] {
		if binary.BigEndian.Uint32(row) != want {
			continue
		}
		n := binary.BigEndian.Uint16(row[4:])
		if n == storedAsBitmap {
			return true
		}
		s.add(n)
	}
	return false
}
