package statedb

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// State is the part of a shard's state that DB.Inline needs.
type State interface {
	sync.Locker // held while a row is changed
	// Write commits a batch, unless the state was dropped. The caller holds the lock.
	Write(b *pebble.Batch) error
	// Fail is called with a read error. Its result is returned to the caller.
	Fail(error) error
}

// ErrInUse is returned for a bulk file that has live values which may not be moved.
var ErrInUse = errors.New("cannot reclaim the space of a message data file that is still in use")

// ForEachShard calls f for each shard that has keys in db.
func ForEachShard(db *pebble.DB, f func(shard uint16) error) error {
	it, err := db.NewIter(&pebble.IterOptions{UpperBound: tagKey})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; {
		shard := ShardOf(it.Key())
		err = f(shard)
		_, next := ShardKeyRange(shard)
		ok = it.SeekGE(next)
	}
	return errors.Join(err, it.Close())
}

// Inline copies a shard's live values from the bulk files numbered up to file into their database rows, so that the
// files can be deleted, and returns the bytes moved. If move is false, it only checks, and returns ErrInUse at the
// first live value. Any other error is also passed to state.Fail.
func (r *DB) Inline(shard uint16, state State, file uint64, move bool) (int64, error) {
	moved, err := r.inline(shard, state, file, move)
	if err != nil && !errors.Is(err, ErrInUse) {
		err = state.Fail(fmt.Errorf("cannot compact the message data files: %w", err))
	}
	return moved, err
}

// inline implements Inline. It visits the keys listed for the files and then deletes those lists.
func (r *DB) inline(shard uint16, state State, file uint64, move bool) (moved int64, err error) {
	lo := listKey(shard, 0, 0)
	hi := listKey(shard, file, math.MaxUint64)
	it, err := r.Pebble.NewIter(&pebble.IterOptions{LowerBound: lo, UpperBound: hi})
	if err != nil {
		return 0, err
	}
	visit := func(name []byte) error {
		key := Key(shard, KindReplicated, name)
		row, ref, err := r.readRef(key)
		switch {
		case err != nil || FileOf(ref) == 0 || FileOf(ref) > file:
			return err
		case !move:
			return ErrInUse
		}
		moved += int64(lengthOf(ref))
		return r.inlineRow(key, row, ref, state)
	}
	progressed := false
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		progressed = true
		var list []byte
		list, err = it.ValueAndErr()
		if err == nil {
			err = eachListedKey(list, visit)
		}
	}
	err = errors.Join(err, it.Close())
	if err != nil || !progressed {
		return moved, err
	}
	batch := r.Pebble.NewBatch()
	if err := batch.DeleteRange(lo, hi, nil); err != nil {
		return moved, errors.Join(err, batch.Close())
	}
	state.Lock()
	defer state.Unlock()
	return moved, state.Write(batch)
}

// inlineRow replaces the row, which holds the reference ref, with its value.
func (r *DB) inlineRow(key, old []byte, ref Ref, state State) error {
	value, err := r.Files.Read(ref)
	if err != nil {
		return err
	}
	state.Lock()
	defer state.Unlock()
	if now, _, err := r.readRef(key); err != nil || !bytes.Equal(now, old) {
		return err // the row has changed in the meantime
	}
	batch := r.Pebble.NewBatchWithSize(len(value) + 128)
	if err := batch.Set(key, value, nil); err != nil {
		return errors.Join(err, batch.Close())
	}
	return state.Write(batch)
}

// readRef returns the row at key and its bulk file reference. It returns zero values if the row is missing or
// inline.
func (r *DB) readRef(key []byte) (row []byte, ref Ref, err error) {
	v, closer, err := r.Pebble.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, ref, nil
	}
	if err != nil {
		return nil, ref, err
	}
	if ref, ok := r.tag.parse(v); ok {
		return bytes.Clone(v), ref, closer.Close()
	}
	return nil, ref, closer.Close()
}
