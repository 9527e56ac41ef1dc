package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

// Options connects a Log to its storage. Every field is required.
type Options struct {
	DB *pebble.DB
	// Commit commits a batch and closes it. An error means that the store has failed.
	Commit func(op string, b *pebble.Batch, o *pebble.WriteOptions) error
	// CommitAsync commits a batch without waiting for its sync. If it returns nil, the changes are readable, and
	// another goroutine later closes the batch and calls synced.
	CommitAsync func(op string, b *pebble.Batch, synced func(error)) error
	// Fail is called when a read fails or finds invalid data, and stops the node. Its result is returned to
	// the caller.
	Fail func(error) error
	// CacheLimitBytes returns the size limit of this log's entry cache, in bytes.
	CacheLimitBytes func() int64
	// Bulk stores the data of large entries.
	Bulk BulkStore
	// MinBulkBytes is the data size from which new entries use Bulk. Values below 16 KiB count as 16 KiB.
	MinBulkBytes int
}

// Log is one shard's raft.LogStore, raft.StableStore and raft.MonotonicLogStore. StoreLogs, Set and SetUint64
// return once they and all earlier writes are synced. Entries passed to or returned by it must not be
// modified.
type Log struct {
	o            Options
	shard        uint16
	appended     atomic.Int64
	writes       Stopwatch
	dropped      atomic.Bool // dropped is set by MarkDropped
	stableWrites stableWrites
	unsynced     unsyncedAppends
	committed    commitRecord
	// rewriting is a lock that serializes deletions and Inline. It is held during their writes.
	rewriting chan struct{}

	mu        sync.RWMutex // guards the rest; never held during a write
	first     uint64       // 0: the log is empty
	last      uint64
	lastTerm  uint64
	recent    entryCache
	sizes     sizeIndex
	oldestRef oldestRefCache
}

var (
	_ raft.LogStore          = (*Log)(nil)
	_ raft.StableStore       = (*Log)(nil)
	_ raft.MonotonicLogStore = (*Log)(nil)

	// ErrDropped means that the shard was dropped while the caller still held its Log, State or HighWaterMark. The caller
	// must reopen them.
	ErrDropped = errors.New("the shard's data has been deleted")

	// ErrDamaged means that the data on disk differs from what was written.
	ErrDamaged = errors.New("the Raft log is damaged")

	// raft compares this text.
	errNotFound = errors.New("not found")
)

// maxPointDeletes is the largest number of entries that are deleted one by one. A range tombstone slows every
// later read until it is compacted.
const maxPointDeletes = 64

// Open opens the log of a shard.
func Open(shard uint16, o Options) (*Log, error) {
	l := &Log{o: o, shard: shard, rewriting: make(chan struct{}, 1)}
	if err := errors.Join(l.trimTornTail(), l.load(), l.loadStableWrites(), l.loadCommitted()); err != nil {
		return nil, fmt.Errorf("cannot open the log of shard %d: %w", shard, err)
	}
	return l, nil
}

// load reads the log's bounds and size points.
func (l *Log) load() error {
	if err := l.loadBounds(); err != nil || l.first == 0 {
		return err
	}
	from, to := keyBounds(l.shard, kindSize)
	err := l.scan(from, to, func(it *pebble.Iterator) error {
		v, err := it.ValueAndErr()
		if err == nil && len(v) == 8 {
			l.sizes.points = append(l.sizes.points, sizePoint{Index: keyIndex(it.Key()), Total: binary.BigEndian.Uint64(v)})
		}
		return err
	})
	if err != nil {
		return err
	}
	l.sizes.Trim(l.first, l.last)
	l.sizes.Total, err = l.totalSizeAt(l.sizes.Last(), l.last)
	return err
}

// loadBounds reads the log's first and last index and its last term.
func (l *Log) loadBounds() error {
	from, to := keyBounds(l.shard, kindEntry)
	it, err := l.o.DB.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return l.o.Fail(fmt.Errorf("error reading the Raft log: %w", err))
	}
	if it.First() {
		l.first = keyIndex(it.Key())
	}
	err = it.Error() // the next seek clears it
	if err == nil && it.Last() {
		l.last = keyIndex(it.Key())
	}
	err = errors.Join(err, it.Close())
	if err != nil {
		return l.o.Fail(fmt.Errorf("error reading the Raft log: %w", err))
	}
	if l.last == 0 {
		return nil
	}
	var tail raft.Log
	if err := l.read(l.last, &tail); err != nil {
		return err
	}
	l.lastTerm = tail.Term
	return nil
}

// totalSizeAt returns the cumulative size at index last: the total of point plus the sizes of the entries
// after it.
func (l *Log) totalSizeAt(point sizePoint, last uint64) (uint64, error) {
	total := point.Total
	from := indexKey(l.shard, kindEntry, point.Index+1)
	to := indexKey(l.shard, kindEntry, last+1)
	err := l.scan(from, to, func(it *pebble.Iterator) error {
		n, _, _, err := inspectEntry(it)
		total += uint64(n)
		return err
	})
	return total, err
}

// scan calls f with the iterator at each key in [lo, hi).
func (l *Log) scan(lo, hi []byte, f func(*pebble.Iterator) error) error {
	it, err := l.o.DB.NewIter(&pebble.IterOptions{LowerBound: lo, UpperBound: hi})
	if err != nil {
		return l.o.Fail(fmt.Errorf("error reading the Raft log: %w", err))
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		err = f(it)
	}
	err = errors.Join(err, it.Close())
	if err != nil {
		return l.o.Fail(fmt.Errorf("error reading the Raft log: %w", err))
	}
	return nil
}

// FirstIndex implements raft.LogStore.
func (l *Log) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.first, nil
}

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.last, nil
}

// Tail returns the index and term of the last entry, or zeros if the log is empty.
func (l *Log) Tail() (index, term uint64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.last, l.lastTerm
}

// GetLog implements raft.LogStore.
func (l *Log) GetLog(index uint64, log *raft.Log) error {
	l.mu.RLock()
	e, ok := l.recent.Get(index)
	inLog := l.containsLocked(index)
	l.mu.RUnlock()
	switch {
	case ok:
		*log = e
		return nil
	case !inLog:
		// Pebble may already show an entry whose sync has not finished.
		return raft.ErrLogNotFound
	}
	return l.read(index, log)
}

// Uncache evicts the entries up to index from the cache.
func (l *Log) Uncache(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recent.Trim(index+1, l.last)
}

// contains reports whether index is within the log.
func (l *Log) contains(index uint64) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.containsLocked(index)
}

func (l *Log) containsLocked(index uint64) bool {
	return l.first != 0 && index >= l.first && index <= l.last
}

// read reads an entry from disk.
func (l *Log) read(index uint64, log *raft.Log) error {
	v, closer, err := l.o.DB.Get(indexKey(l.shard, kindEntry, index))
	if errors.Is(err, pebble.ErrNotFound) {
		if !l.contains(index) { // deleted meanwhile
			return raft.ErrLogNotFound
		}
		return l.o.Fail(fmt.Errorf("shard %d: %w: entry %d is missing from the middle of the log", l.shard, ErrDamaged, index))
	}
	if err == nil {
		decodeErr := decodeEntry(v, index, log)
		data, large := RefOf(v)
		// Pebble returns an empty value for a damaged blob and reports the error on Close.
		err = closer.Close()
		if err == nil {
			err = decodeErr
		}
		if err == nil && large {
			log.Data, err = l.o.Bulk.Read(data)
			if err != nil && !l.entryRefersTo(index, data) {
				return l.read(index, log) // Inline has moved the data in the meantime
			}
		}
	}
	if err != nil && !l.contains(index) { // deleted meanwhile, along with its data
		return raft.ErrLogNotFound
	}
	if err != nil {
		return l.o.Fail(fmt.Errorf("shard %d: error reading Raft log entry %d: %w", l.shard, index, err))
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. It refuses entries that do not follow
// the last one.
func (l *Log) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	defer l.writes.Start()()
	return l.appendEntries(logs, false, func(b *pebble.Batch, data func() error) error {
		// Entries from StoreAsync may still be waiting for the sync of their bulk data.
		return errors.Join(l.commit("append to the Raft log", b, pebble.Sync), data(), l.AwaitAllSynced(nil))
	})
}

// appendEntries builds a batch of entries and passes it to commit. commit must close the batch and then call
// awaitBulkSync, which waits for the bulk files to sync. cacheValues is passed to BulkStore.Append.
func (l *Log) appendEntries(logs []*raft.Log, cacheValues bool, commit func(b *pebble.Batch, awaitBulkSync func() error) error) error {
	l.mu.RLock()
	last := l.last
	point := l.sizes.Last()
	total := l.sizes.Total
	l.mu.RUnlock()

	for _, e := range logs {
		if last != 0 && e.Index != last+1 {
			return fmt.Errorf("shard %d: cannot append Raft log entry %d because the log ends at entry %d; the replica must be reopened", l.shard, e.Index, last)
		}
		last = e.Index
	}
	rows, err := l.storeLarge(logs, cacheValues)
	if err != nil {
		return err
	}
	batch := l.o.DB.NewBatchWithSize(rows.bytes + committedBytes)
	if err := l.addCommitted(batch); err != nil {
		return errors.Join(err, batch.Close())
	}
	var points []sizePoint
	before := total
	for _, e := range logs {
		if err := rows.set(batch, l.shard, e); err != nil {
			return errors.Join(err, batch.Close())
		}
		total += uint64(encodedSize(e))
		if point.IsNextDue(total) {
			point = sizePoint{Index: e.Index, Total: total}
			points = append(points, point)
			value := binary.BigEndian.AppendUint64(nil, total)
			if err := batch.Set(indexKey(l.shard, kindSize, e.Index), value, nil); err != nil {
				return errors.Join(err, batch.Close())
			}
		}
	}
	if err := commit(batch, rows.synced); err != nil {
		return err
	}
	l.appended.Add(int64(total - before))
	l.publish(logs, points, total)
	return nil
}

// publish makes appended entries visible to readers.
func (l *Log) publish(logs []*raft.Log, points []sizePoint, total uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.first == 0 {
		l.first = logs[0].Index
	}
	tail := logs[len(logs)-1]
	l.last = tail.Index
	l.lastTerm = tail.Term
	l.sizes.points = append(l.sizes.points, points...)
	l.sizes.Total = total
	l.recent.Add(logs, l.o.CacheLimitBytes())
}

// commit commits a batch unless the shard was dropped.
func (l *Log) commit(op string, batch *pebble.Batch, o *pebble.WriteOptions) error {
	if l.dropped.Load() {
		return errors.Join(fmt.Errorf("shard %d: cannot %s: %w", l.shard, op, ErrDropped), batch.Close())
	}
	return l.o.Commit(op, batch, o)
}

// DeleteRange implements raft.LogStore for a prefix, a suffix or the whole log. Except for a suffix, it may
// run concurrently with an append, whose entries are above hi and are kept. Deleting a suffix is durable on
// return, but a deleted prefix may reappear after a crash.
func (l *Log) DeleteRange(lo, hi uint64) error {
	l.mu.RLock()
	first := l.first
	last := l.last
	l.mu.RUnlock()
	lo = max(lo, first)
	hi = min(hi, last)
	switch {
	case first == 0 || lo > hi:
		return nil
	case lo == first && hi == last:
		return l.deleteAll(lo, hi)
	case lo == first:
		return l.truncateHead(lo, hi)
	case hi == last:
		return l.truncateTail(lo, hi)
	}
	return fmt.Errorf("internal error: cannot delete entries %d to %d from the middle of the Raft log of shard %d (entries %d to %d)", lo, hi, l.shard, first, last)
}

// Drop durably deletes all entries. It is used when they conflict with a snapshot.
func (l *Log) Drop() error {
	l.mu.Lock()
	l.clearLocked()
	l.mu.Unlock()
	defer l.writes.Start()()
	defer l.lockRewriting()()
	batch := l.o.DB.NewBatch()
	for _, kind := range []byte{kindEntry, kindSize} {
		from, to := keyBounds(l.shard, kind)
		if err := batch.DeleteRange(from, to, nil); err != nil {
			return errors.Join(err, batch.Close())
		}
	}
	return l.commit("delete the Raft log", batch, pebble.Sync)
}

// clearLocked resets the in-memory state to that of an empty log.
func (l *Log) clearLocked() {
	l.first = 0
	l.last = 0
	l.lastTerm = 0
	l.recent.Clear()
	l.sizes = sizeIndex{}
	l.oldestRef = oldestRefCache{invalidations: l.oldestRef.invalidations + 1}
}

// deleteAll deletes [lo, hi], which was the whole log. Entries appended meanwhile are kept.
func (l *Log) deleteAll(lo, hi uint64) error {
	l.mu.Lock()
	if l.last != hi {
		l.mu.Unlock()
		return l.truncateHead(lo, hi)
	}
	l.clearLocked()
	l.mu.Unlock()
	return l.delete(lo, hi, pebble.Sync)
}

// truncateHead deletes the prefix [lo, hi]. It hides the entries from readers before deleting them on disk.
func (l *Log) truncateHead(lo, hi uint64) error {
	l.mu.Lock()
	if l.first == 0 || l.last <= hi { // dropped meanwhile
		l.mu.Unlock()
		return nil
	}
	l.first = max(l.first, hi+1)
	l.recent.Trim(l.first, l.last)
	l.sizes.Trim(l.first, l.last)
	l.mu.Unlock()
	return l.delete(lo, hi, pebble.NoSync)
}

// truncateTail deletes the suffix [lo, hi]. Only the appending goroutine may call it.
func (l *Log) truncateTail(lo, hi uint64) error {
	var tail raft.Log
	if err := l.GetLog(lo-1, &tail); err != nil {
		return err
	}
	l.mu.Lock()
	l.last = tail.Index
	l.lastTerm = tail.Term
	l.oldestRef = oldestRefCache{invalidations: l.oldestRef.invalidations + 1}
	l.recent.Trim(l.first, l.last)
	l.sizes.Trim(l.first, l.last)
	point := l.sizes.Last()
	l.mu.Unlock()
	if err := l.delete(lo, hi, pebble.Sync); err != nil {
		return err
	}
	total, err := l.totalSizeAt(point, tail.Index)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sizes.Total = total
	return err
}

// delete deletes [lo, hi] on disk.
func (l *Log) delete(lo, hi uint64, o *pebble.WriteOptions) error {
	defer l.writes.Start()()
	defer l.lockRewriting()()
	batch := l.o.DB.NewBatch()
	if err := l.addDeletes(batch, lo, hi); err != nil {
		return errors.Join(err, batch.Close())
	}
	return l.commit("compact the Raft log", batch, o)
}

// addDeletes adds the deletion of the entries and size points in [lo, hi] to the batch.
func (l *Log) addDeletes(batch *pebble.Batch, lo, hi uint64) error {
	sizesFrom := indexKey(l.shard, kindSize, lo)
	sizesTo := indexKey(l.shard, kindSize, hi+1)
	if hi-lo >= maxPointDeletes {
		return errors.Join(
			batch.DeleteRange(indexKey(l.shard, kindEntry, lo), indexKey(l.shard, kindEntry, hi+1), nil),
			batch.DeleteRange(sizesFrom, sizesTo, nil))
	}
	var points [][]byte
	err := l.scan(sizesFrom, sizesTo, func(it *pebble.Iterator) error {
		points = append(points, slices.Clone(it.Key()))
		return nil
	})
	for i := lo; i <= hi && err == nil; i++ {
		err = batch.Delete(indexKey(l.shard, kindEntry, i), nil)
	}
	for i := 0; i < len(points) && err == nil; i++ {
		err = batch.Delete(points[i], nil)
	}
	return err
}

// IsMonotonic implements raft.MonotonicLogStore. It makes Raft delete the whole log after installing a
// snapshot.
func (l *Log) IsMonotonic() bool { return true }

// EntriesWithin estimates how many of the newest entries fit in bytes, and returns at least 1. It is used for
// Raft's TrailingLogs.
func (l *Log) EntriesWithin(bytes int64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.first == 0 {
		return 1
	}
	return l.sizes.EntriesWithin(uint64(max(bytes, 0)), l.first, l.last)
}

// MarkDropped makes all further writes fail with ErrDropped.
func (l *Log) MarkDropped() {
	defer l.lockRewriting()()
	l.dropped.Store(true)
}

// AppendedBytes returns the approximate bytes appended since the log was opened. Its growth triggers snapshots.
func (l *Log) AppendedBytes() int64 { return l.appended.Load() }

// OldestWriteNanos returns the age in nanoseconds of the oldest write in progress, or 0 (PROTOCOL 30).
func (l *Log) OldestWriteNanos() int64 { return int64(l.writes.Oldest()) }
