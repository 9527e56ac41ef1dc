package counters

import (
	"hash/fnv"
	"sync"
)

// numBuckets is the number of partitions of the key space. It must be the same on all members.
const numBuckets = 256

// bucketOf returns the bucket to which a key hashes.
func bucketOf(k Key) int {
	h := fnv.New32a()
	var buf [128]byte
	_, _ = h.Write(append(append(append(buf[:0], k.Set...), 0), k.Name...))
	sum := h.Sum32()
	return int((sum ^ sum>>16) % numBuckets)
}

// bucket holds the records of one partition of the key space.
type bucket struct {
	mu      sync.Mutex // guards the rest
	records map[Key]*record
	// size is the approximate memory used by the records, and sets breaks it down by set.
	size       int
	bytesBySet map[string]int
	// sentTo lists the members that have this bucket's complete content, and receivedFrom those that have sent
	// all of theirs. Both map a name to a boot ID.
	sentTo, receivedFrom map[string]uint64
	evicted              int64
}

func newBucket() *bucket {
	return &bucket{records: map[Key]*record{}, bytesBySet: map[string]int{}, sentTo: map[string]uint64{}, receivedFrom: map[string]uint64{}}
}

// changeLocked applies change to the key's record, creating it if necessary, and updates the memory
// accounting.
func (b *bucket) changeLocked(k Key, change func(*record)) {
	r := b.records[k]
	oldSize := 0
	if r == nil {
		r = &record{Key: k}
		b.records[k] = r
	} else {
		oldSize = r.size()
	}
	change(r)
	b.growLocked(k.Set, r.size()-oldSize)
}

// growLocked adjusts the memory accounting of the bucket and the set by a number of bytes.
func (b *bucket) growLocked(set string, deltaBytes int) {
	b.size += deltaBytes
	b.bytesBySet[set] += deltaBytes
	if b.bytesBySet[set] <= 0 {
		delete(b.bytesBySet, set)
	}
}

// dropLocked deletes a record.
func (b *bucket) dropLocked(r *record) {
	delete(b.records, r.Key)
	b.growLocked(r.Set, -r.size())
}

// expireLocked deletes the expired records.
func (b *bucket) expireLocked(now int64) {
	for _, r := range b.records {
		if r.ExpiresAt <= now {
			b.dropLocked(r)
		}
	}
}

// evictionSample is how many records are examined to choose one for eviction.
const evictionSample = 16

// trimLocked evicts records until the bucket uses no more than limit bytes, or only one is left.
func (b *bucket) trimLocked(limit int, now int64) {
	for b.size > limit && len(b.records) > 1 {
		var victim *record
		sampled := 0
		for _, r := range b.records { // map order is random
			if victim == nil || b.evictsBeforeLocked(r, victim, now) {
				victim = r
			}
			sampled++
			if sampled == evictionSample {
				break
			}
		}
		b.dropLocked(victim)
		b.evicted++
	}
}

// evictsBeforeLocked reports whether x should be evicted before y. Expired records go first, then those of the
// larger set, then those that have used less of their limit, then those that expire sooner.
func (b *bucket) evictsBeforeLocked(x, y *record, now int64) bool {
	if expired := x.ExpiresAt <= now; expired != (y.ExpiresAt <= now) {
		return expired
	}
	if x.Set != y.Set {
		return b.bytesBySet[x.Set] > b.bytesBySet[y.Set]
	}
	usedX := x.usedFraction(now)
	usedY := y.usedFraction(now)
	if usedX != usedY {
		return usedX < usedY
	}
	return x.ExpiresAt < y.ExpiresAt
}
