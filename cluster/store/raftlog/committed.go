package raftlog

import (
	"encoding/binary"
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// committedKey is the stable store's key for an entry that is known to be committed: its index and its term,
// 8 BE each.
const committedKey = "Committed"

// commitRecord holds the last entry that is known to be committed. Raft does not store that, and the state is
// flushed only every few seconds, so without it a crash would make committed entries look replaceable.
type commitRecord struct {
	mu          sync.Mutex // guards the rest
	index, term uint64
	written     uint64 // the index that was last added to a batch
}

// loadCommitted reads the index and term of the last committed entry from disk, if they are stored.
func (l *Log) loadCommitted() error {
	v, err := l.Get([]byte(committedKey))
	if errors.Is(err, errNotFound) {
		return nil
	}
	if n := &l.committed; err == nil && len(v) == 16 {
		n.index = binary.BigEndian.Uint64(v)
		n.term = binary.BigEndian.Uint64(v[8:])
		n.written = n.index
	}
	return err
}

// RecordCommitted records that an entry is committed. The record becomes durable with the next append, or with
// SaveCommitted.
func (l *Log) RecordCommitted(index, term uint64) {
	n := &l.committed
	n.mu.Lock()
	defer n.mu.Unlock()
	if index > n.index {
		n.index = index
		n.term = term
	}
}

// Committed returns the last entry passed to RecordCommitted, or zeros. After a crash it may be an earlier one.
func (l *Log) Committed() (index, term uint64) {
	n := &l.committed
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.index, n.term
}

// SaveCommitted makes the commit record durable. It writes nothing if an append has already done so.
func (l *Log) SaveCommitted() error {
	batch := l.o.DB.NewBatch()
	if err := l.addCommitted(batch); err != nil || batch.Empty() {
		return errors.Join(err, batch.Close())
	}
	defer l.writes.Start()()
	return l.commit("write the Raft commit index", batch, pebble.Sync)
}

// addCommitted adds the commit record to the batch if it has changed.
func (l *Log) addCommitted(batch *pebble.Batch) error {
	n := &l.committed
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.written == n.index {
		return nil
	}
	n.written = n.index
	var value [16]byte
	binary.BigEndian.PutUint64(value[:], n.index)
	binary.BigEndian.PutUint64(value[8:], n.term)
	return batch.Set(nameKey(l.shard, kindStable, []byte(committedKey)), value[:], nil)
}

// committedBytes exceeds the space that the commit record takes in a batch.
const committedBytes = 48
