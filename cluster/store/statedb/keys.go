package statedb

import "encoding/binary"

// Keys start with the shard and a kind, so each shard is one contiguous range, as in package raftlog:
//
//	+-------+------+------+
//	| shard | kind | name |
//	| 2 BE  | 1    |      |
//	+-------+------+------+
//
// A kind's value is never reused. Replicated keys have their own kind, which keeps node-local keys out of
// digests and streams.
const (
	KindLocal      byte = 1 // node-local
	KindReplicated byte = 2 // replicated

	// PrefixLen is the length of the shard and kind prefix.
	PrefixLen = 3
)

// AppendKey appends the Pebble key for a name to b.
func AppendKey(b []byte, shard uint16, kind byte, name []byte) []byte {
	b = append(binary.BigEndian.AppendUint16(b, shard), kind)
	return append(b, name...)
}

// Key returns the Pebble key of a state row: the shard number, the kind (KindLocal or KindReplicated) and the row's own
// key, name.
func Key(shard uint16, kind byte, name []byte) []byte {
	return AppendKey(make([]byte, 0, PrefixLen+len(name)), shard, kind, name)
}

// ShardOf returns the shard of a Pebble key.
func ShardOf(key []byte) uint16 { return binary.BigEndian.Uint16(key) }

// KeyBounds returns the Pebble key range for the names in [lo, hi). A nil lo or hi means the start or end of the
// kind.
func KeyBounds(shard uint16, kind byte, lo, hi []byte) (from, to []byte) {
	from = Key(shard, kind, lo)
	if hi == nil {
		return from, Key(shard, kind+1, nil)
	}
	return from, Key(shard, kind, hi)
}

// ShardKeyRange returns the range of all of a shard's keys, in either database.
func ShardKeyRange(shard uint16) (from, to []byte) {
	from = binary.BigEndian.AppendUint16(nil, shard)
	if shard == 1<<16-1 {
		return from, []byte{0xff, 0xff, 0xff}
	}
	return from, binary.BigEndian.AppendUint16(nil, shard+1)
}
