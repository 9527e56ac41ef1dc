package raftlog

import "encoding/binary"

// Keys start with the shard and a kind, so each shard is one contiguous range:
//
//	+-------+------+------------------------------------------+
//	| shard | kind | entry, size: index 8 BE;  others: name    |
//	| 2 BE  | 1    |                                           |
//	+-------+------+------------------------------------------+
//
// A kind's value is never reused.
const (
	kindEntry        byte = 1
	kindStable       byte = 2 // raft's stable store
	kindSize         byte = 3 // cumulative size of the entries up to the index
	kindHasMark      byte = 4 // the shard has a mark
	kindStableWrites byte = 5 // number of writes to the stable store, 8 BE

	prefixLen = 3
	indexLen  = prefixLen + 8
)

// nameKey returns a Pebble key that consists of the shard number, the kind of record and the record's name.
func nameKey(shard uint16, kind byte, name []byte) []byte {
	b := append(binary.BigEndian.AppendUint16(nil, shard), kind)
	return append(b, name...)
}

// indexKey returns the key for a log index of the given kind.
func indexKey(shard uint16, kind byte, index uint64) []byte {
	b := make([]byte, indexLen)
	putIndexKey(b, shard, kind, index)
	return b
}

// putIndexKey writes the key for an index into b, whose length must be indexLen.
func putIndexKey(b []byte, shard uint16, kind byte, index uint64) {
	binary.BigEndian.PutUint16(b, shard)
	b[2] = kind
	binary.BigEndian.PutUint64(b[prefixLen:], index)
}

// keyIndex extracts the log index from a key.
func keyIndex(key []byte) uint64 { return binary.BigEndian.Uint64(key[prefixLen:]) }

// keyBounds returns the range of a shard's keys of one kind.
func keyBounds(shard uint16, kind byte) (from, to []byte) {
	return nameKey(shard, kind, nil), nameKey(shard, kind+1, nil)
}
