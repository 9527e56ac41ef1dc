package raftlog

import (
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

// EntryKeys returns the range of the keys of a shard's entries.
func EntryKeys(shard uint16) (from, to []byte) { return keyBounds(shard, kindEntry) }

// ParseEntryKey returns the shard and index in an entry's key, or false for any other key.
func ParseEntryKey(key []byte) (shard uint16, index uint64, ok bool) {
	if len(key) != indexLen || key[2] != kindEntry {
		return 0, 0, false
	}
	return binary.BigEndian.Uint16(key), keyIndex(key), true
}

// ReadEntry reads an entry without opening its log, which may have gaps. It returns raft.ErrLogNotFound if the
// entry does not exist.
func ReadEntry(db pebble.Reader, bulk BulkStore, shard uint16, index uint64) (entry raft.Log, err error) {
	row, closer, err := db.Get(indexKey(shard, kindEntry, index))
	if errors.Is(err, pebble.ErrNotFound) {
		return entry, raft.ErrLogNotFound
	}
	if err != nil {
		return entry, err
	}
	decodeErr := decodeEntry(row, index, &entry)
	ref, large := RefOf(row)
	if err := closer.Close(); err != nil { // Pebble reports a damaged blob only here
		return entry, err
	}
	if decodeErr != nil || !large {
		return entry, decodeErr
	}
	entry.Data, err = bulk.Read(ref)
	return entry, err
}
