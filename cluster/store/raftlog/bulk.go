package raftlog

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

// Ref locates the data of a large entry. Only a BulkStore interprets it.
type Ref = [24]byte

// BulkStore stores the data of large entries. It must be safe for concurrent use.
type BulkStore interface {
	// Append appends values, whose XXH64 checksums are sums. They are readable when it returns, and durable,
	// along with all earlier ones, when synced returns nil. The log calls synced once, after its rows refer to
	// the values; until then their file must not be collected. The values are never modified afterward. again
	// hints that they will be read soon.
	Append(values [][]byte, sums []uint64, cacheValues bool) (refs []Ref, synced func() error, err error)
	// Read returns a value, which the caller does not modify. It fails if the value is damaged.
	Read(Ref) ([]byte, error)
	// IsIntact reports whether a value is intact on disk, which it may not be after a power failure.
	IsIntact(Ref) (bool, error)
}

// uncertainTailBytes is the number of bytes at the end of a log in which an entry's row may be on disk without its
// data. It exceeds the amount that is ever unsynced.
const uncertainTailBytes = 32 << 20

// pendingEntries describes entries that are about to be added to a batch.
type pendingEntries struct {
	refs   map[uint64]Ref // bulk file references, by log index
	bytes  int            // approximate size of the batch
	synced func() error   // see BulkStore.Append; it reports errors to Options.Fail
}

// storeLarge appends the data of large entries to Bulk and returns their references.
func (l *Log) storeLarge(logs []*raft.Log, cacheValues bool) (pendingEntries, error) {
	r := pendingEntries{synced: func() error { return nil }}
	var indexes []uint64
	var data [][]byte
	var sums []uint64
	for _, e := range logs {
		r.bytes += 2 * (prefixLen + 16)
		if !isLarge(e) || len(e.Data) < l.o.MinBulkBytes {
			r.bytes += encodedSize(e)
			continue
		}
		r.bytes += maxRefRow
		indexes = append(indexes, e.Index)
		data = append(data, e.Data)
		sums = append(sums, dataChecksum(e))
	}
	if len(data) == 0 {
		return r, nil
	}
	refs, synced, err := l.o.Bulk.Append(data, sums, cacheValues)
	if err != nil {
		return r, l.o.Fail(fmt.Errorf("shard %d: cannot append to the Raft log: %w", l.shard, err))
	}
	r.refs = make(map[uint64]Ref, len(refs))
	for i, ref := range refs {
		r.refs[indexes[i]] = ref
	}
	r.synced = func() error {
		if err := synced(); err != nil {
			return l.o.Fail(fmt.Errorf("shard %d: cannot append to the Raft log: %w", l.shard, err))
		}
		return nil
	}
	return r, nil
}

// set adds an entry to the batch, by reference if its data is in a bulk file.
func (p pendingEntries) set(b *pebble.Batch, shard uint16, e *raft.Log) error {
	if ref, ok := p.refs[e.Index]; ok {
		return b.Set(indexKey(shard, kindEntry, e.Index), encodeWithRef(e, ref), nil)
	}
	op := b.SetDeferred(indexLen, encodedSize(e))
	putIndexKey(op.Key, shard, kindEntry, e.Index)
	encodeInline(op.Value, e)
	return op.Finish()
}

// inspectEntry returns the encodedSize of the entry at the iterator, and its reference if its data is in a
// bulk file. It does not read long rows.
func inspectEntry(it *pebble.Iterator) (n int, r Ref, isExternal bool, err error) {
	if v := it.LazyValue(); v.Len() > maxRefRow {
		return v.Len(), r, false, nil
	}
	row, err := it.ValueAndErr()
	if err == nil {
		r, isExternal = RefOf(row)
	}
	return inlineSize(row), r, isExternal, err
}

// trimTornTail truncates the log at the first entry whose row survived a power failure but whose data did not.
// Such an entry was never acknowledged. If it was, the log ends up below its mark and is refused.
func (l *Log) trimTornTail() error {
	from, to := keyBounds(l.shard, kindEntry)
	it, err := l.o.DB.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return l.o.Fail(fmt.Errorf("error reading the Raft log: %w", err))
	}
	var first, last uint64 // the range to delete
	scannedBytes := 0
	for ok := it.Last(); ok && err == nil && scannedBytes < uncertainTailBytes; ok = it.Prev() {
		n, ref, isExternal, readErr := inspectEntry(it)
		intact := true
		if readErr == nil && isExternal {
			intact, readErr = l.o.Bulk.IsIntact(ref)
		}
		if !intact {
			first = keyIndex(it.Key())
		}
		scannedBytes += n
		last = max(last, keyIndex(it.Key()))
		err = readErr
	}
	err = errors.Join(err, it.Error(), it.Close())
	if err != nil {
		return l.o.Fail(fmt.Errorf("cannot read the end of the Raft log: %w", err))
	}
	if first == 0 {
		return nil
	}
	return l.delete(first, last, pebble.Sync)
}

// RefOf returns the bulk file location of an entry's data, or false if it has none.
func (l *Log) RefOf(entry *raft.Log) (Ref, bool) {
	if !isLarge(entry) {
		return Ref{}, false
	}
	row, closer, err := l.o.DB.Get(indexKey(l.shard, kindEntry, entry.Index))
	if err != nil {
		return Ref{}, false // the caller has the data anyway
	}
	ref, ok := RefOf(row)
	return ref, closer.Close() == nil && ok
}

// oldestRefCache caches the oldest entry with data in a bulk file. If found is false, no such entry precedes index.
// Truncating the log's tail invalidates it, because other entries may take those indexes.
type oldestRefCache struct {
	index         uint64
	ref           Ref
	found         bool
	invalidations int // number of invalidations
}

// OldestRef returns the log's oldest reference to a bulk file, or false if there is none.
func (l *Log) OldestRef() (r Ref, ok bool, err error) {
	l.mu.RLock()
	first := l.first
	known := l.oldestRef
	l.mu.RUnlock()
	if known.found && known.index >= first {
		return known.ref, true, nil
	}
	now, err := l.findOldest(known.index) // includes entries whose deletion is in progress
	if err != nil {
		return r, false, l.o.Fail(fmt.Errorf("error reading the Raft log: %w", err))
	}
	now.invalidations = known.invalidations
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.oldestRef.invalidations == known.invalidations {
		l.oldestRef = now
	}
	return now.ref, now.found, nil
}

// findOldest returns the first entry at or after lo with data in a bulk file. It also sees entries that are
// being appended, since their rows are written before Bulk's synced function is called.
func (l *Log) findOldest(lo uint64) (n oldestRefCache, err error) {
	_, end := keyBounds(l.shard, kindEntry)
	it, err := l.o.DB.NewIter(&pebble.IterOptions{LowerBound: indexKey(l.shard, kindEntry, lo), UpperBound: end})
	if err != nil {
		return n, err
	}
	n.index = lo
	for ok := it.First(); ok && err == nil && !n.found; ok = it.Next() {
		n.index = keyIndex(it.Key())
		_, n.ref, n.found, err = inspectEntry(it)
	}
	return n, errors.Join(err, it.Error(), it.Close())
}
