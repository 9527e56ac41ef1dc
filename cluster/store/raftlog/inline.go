package raftlog

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

// lockRewriting locks Log.rewriting and returns the function that unlocks it.
func (l *Log) lockRewriting() (unlock func()) {
	l.rewriting <- struct{}{}
	return func() { <-l.rewriting }
}

// Inline copies the data of the oldest large entries from Bulk into their rows, for as long
// as selected accepts their references, and returns the bytes copied. The data must be synced.
// The new rows are durable after the next sync of the log.
func (l *Log) Inline(selected func(Ref) bool) (copied int64, err error) {
	l.mu.RLock()
	from := l.oldestRef.index
	l.mu.RUnlock()
	for {
		next, err := l.findOldest(from)
		if err != nil {
			return copied, l.o.Fail(fmt.Errorf("error reading the Raft log: %w", err))
		}
		if !next.found || !selected(next.ref) {
			return copied, nil
		}
		data, err := l.o.Bulk.Read(next.ref)
		if err != nil {
			return copied, l.o.Fail(fmt.Errorf("shard %d: error reading Raft log entry %d: %w", l.shard, next.index, err))
		}
		if err := l.inlineEntry(next.index, next.ref, data); err != nil {
			return copied, err
		}
		copied += int64(len(data))
		from = next.index + 1
	}
}

// inlineEntry rewrites a log entry so that it contains its data instead of a reference to a bulk file. It does nothing
// if the entry no longer refers to ref.
func (l *Log) inlineEntry(index uint64, ref Ref, data []byte) error {
	defer l.lockRewriting()()
	key := indexKey(l.shard, kindEntry, index)
	row, closer, err := l.o.DB.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	var entry raft.Log
	currentRef, isExternal := RefOf(row)
	if err == nil {
		err = errors.Join(decodeEntry(row, index, &entry), closer.Close())
	}
	if err != nil {
		return l.o.Fail(fmt.Errorf("shard %d: error reading Raft log entry %d: %w", l.shard, index, err))
	}
	if !isExternal || currentRef != ref {
		return nil
	}
	entry.Data = data
	batch := l.o.DB.NewBatchWithSize(encodedSize(&entry) + 2*(prefixLen+16))
	if err := (pendingEntries{}).set(batch, l.shard, &entry); err != nil {
		return errors.Join(err, batch.Close())
	}
	if err := l.commit("move a Raft log entry", batch, pebble.NoSync); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.oldestRef.found = false
	l.oldestRef.invalidations++
	return nil
}

// entryRefersTo reports whether the entry's row still holds the reference. It returns true if the
// row cannot be read.
func (l *Log) entryRefersTo(index uint64, ref Ref) bool {
	row, closer, err := l.o.DB.Get(indexKey(l.shard, kindEntry, index))
	if err != nil {
		return true
	}
	currentRef, isExternal := RefOf(row)
	return closer.Close() != nil || (isExternal && currentRef == ref)
}

// BytesFrom estimates the size of the entries from the index to the end of the log.
func (l *Log) BytesFrom(index uint64) int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	var before uint64
	for i, p := range l.sizes.points {
		if i > 0 && p.Index >= index {
			break
		}
		before = p.Total
	}
	return int64(l.sizes.Total - min(before, l.sizes.Total))
}

// CompactedKeys returns the range of keys whose entries have been deleted from the
// beginning of the log.
func (l *Log) CompactedKeys() pebble.KeyRange {
	from, to := keyBounds(l.shard, kindEntry)
	if first, _ := l.FirstIndex(); first > 0 {
		to = indexKey(l.shard, kindEntry, first)
	}
	return pebble.KeyRange{Start: from, End: to}
}
