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
	Local  byte = 1 // node-local
	Shared byte = 2 // replicated

	// PrefixLen is the length of the shard and kind prefix.
	PrefixLen = 3
)

// Append appends the Pebble key for a name to b.
func Append(b []byte, shard uint16, kind byte, name []byte) []byte {
	b = append(binary.BigEndian.AppendUint16(b, shard), kind)
	return append(b, name...)
}

// Name returns the Pebble key of a state row: the shard number, the kind (Local or Shared) and the row's own
// key, name.
func Name(shard uint16, kind byte, name []byte) []byte {
	return Append(make([]byte, 0, PrefixLen+len(name)), shard, kind, name)
}

// ShardOf returns the shard of a Pebble key.
func ShardOf(key []byte) uint16 { return binary.BigEndian.Uint16(key) }

// Bounds returns the Pebble key range for the names in [lo, hi). A nil lo or hi means the start or end of the
// kind.
func Bounds(shard uint16, kind byte, lo, hi []byte) (from, to []byte) {
	from = Name(shard, kind, lo)
	if hi == nil {
		return from, Name(shard, kind+1, nil)
	}
	return from, Name(shard, kind, hi)
}

// Span returns the range of all of a shard's keys, in either database.
func Span(shard uint16) (from, to []byte) {
	from = binary.BigEndian.AppendUint16(nil, shard)
	if shard == 1<<16-1 {
		return from, []byte{0xff, 0xff, 0xff}
	}
	return from, binary.BigEndian.AppendUint16(nil, shard+1)
}
