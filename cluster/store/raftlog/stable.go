package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// stableWrites counts the writes to the stable store, so that a vote lost with the end of the WAL is detected.
type stableWrites struct {
	sync.Mutex // guards the fields below and serializes writes
	n          uint64
	onSync     func(uint64) // onSync receives each new count; may be nil
}

// loadStableWrites reads the number of stable store writes from disk.
func (l *Log) loadStableWrites() error {
	v, closer, err := l.o.DB.Get(nameKey(l.shard, kindStableWrites, nil))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return l.o.Fail(fmt.Errorf("shard %d: error reading the stored Raft term or vote: %w", l.shard, err))
	}
	if len(v) == 8 {
		l.stableWrites.n = binary.BigEndian.Uint64(v)
	}
	if err := closer.Close(); err != nil {
		return l.o.Fail(fmt.Errorf("shard %d: error reading the stored Raft term or vote: %w", l.shard, err))
	}
	return nil
}

// StableWrites returns the number of writes to the stable store in the shard's lifetime.
func (l *Log) StableWrites() uint64 {
	l.stableWrites.Lock()
	defer l.stableWrites.Unlock()
	return l.stableWrites.n
}

// OnStableWrite registers onSync to be called with the new count after each stable store write is synced.
func (l *Log) OnStableWrite(onSync func(uint64)) {
	l.stableWrites.Lock()
	defer l.stableWrites.Unlock()
	l.stableWrites.onSync = onSync
}

// HasMark reports whether RecordHasMark has ever been called for the shard.
func (l *Log) HasMark() (bool, error) {
	_, closer, err := l.o.DB.Get(nameKey(l.shard, kindHasMark, nil))
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	}
	if err == nil {
		err = closer.Close()
	}
	if err != nil {
		return false, l.o.Fail(fmt.Errorf("shard %d: error reading the Raft log: %w", l.shard, err))
	}
	return true, nil
}

// RecordHasMark durably records that the shard has a high-water mark, so that a lost mark is not mistaken for a new
// one.
func (l *Log) RecordHasMark() error {
	batch := l.o.DB.NewBatch()
	if err := batch.Set(nameKey(l.shard, kindHasMark, nil), nil, nil); err != nil {
		return errors.Join(err, batch.Close())
	}
	return l.commit("initialize the detection of lost Raft log entries", batch, pebble.Sync)
}

// Raft writes a vote in two steps: the term, and then the candidate.
const voteTermKey, voteCandidateKey = "LastVoteTerm", "LastVoteCand"

// Set implements raft.StableStore. Setting a vote's term also deletes the old candidate. Otherwise, after a
// crash between the two steps, Raft would take the old vote for one in the new term, and grant it again to a
// candidate that may lack entries.
func (l *Log) Set(key, value []byte) error {
	defer l.writes.Start()()
	l.stableWrites.Lock()
	defer l.stableWrites.Unlock()
	n := l.stableWrites.n + 1
	batch := l.o.DB.NewBatch()
	err := errors.Join(
		batch.Set(nameKey(l.shard, kindStable, key), value, nil),
		batch.Set(nameKey(l.shard, kindStableWrites, nil), binary.BigEndian.AppendUint64(nil, n), nil))
	if string(key) == voteTermKey {
		err = errors.Join(err, batch.Delete(nameKey(l.shard, kindStable, []byte(voteCandidateKey)), nil))
	}
	if err != nil {
		return errors.Join(err, batch.Close())
	}
	if err := l.commit("write the Raft term or vote", batch, pebble.Sync); err != nil {
		return err
	}
	l.stableWrites.n = n
	if l.stableWrites.onSync != nil {
		l.stableWrites.onSync(n)
	}
	return nil
}

// Get implements raft.StableStore. For a missing key, the error text is "not found".
func (l *Log) Get(key []byte) ([]byte, error) {
	v, closer, err := l.o.DB.Get(nameKey(l.shard, kindStable, key))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, errNotFound
	}
	if err != nil {
		return nil, l.o.Fail(fmt.Errorf("shard %d: error reading the stored Raft term or vote: %w", l.shard, err))
	}
	v = append([]byte{}, v...)
	if err := closer.Close(); err != nil { // v is invalid in that case
		return nil, l.o.Fail(fmt.Errorf("shard %d: error reading the stored Raft term or vote: %w", l.shard, err))
	}
	return v, nil
}

// SetUint64 implements raft.StableStore.
func (l *Log) SetUint64(key []byte, value uint64) error {
	return l.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 implements raft.StableStore.
func (l *Log) GetUint64(key []byte) (uint64, error) {
	v, err := l.Get(key)
	if err != nil {
		return 0, err
	}
	if len(v) != 8 {
		return 0, l.o.Fail(fmt.Errorf("shard %d: the stored Raft value %q is damaged: it has %d bytes instead of 8", l.shard, key, len(v)))
	}
	return binary.BigEndian.Uint64(v), nil
}
