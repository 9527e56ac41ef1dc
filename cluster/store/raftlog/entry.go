package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
)

// The encoding of a log entry, whose index is in the key:
//
//	+---------+------+----------+-------------+-----------+-----+------+
//	| version | type | term     | appended at | extension | ext | data |
//	| 1       | 1    | 8 BE     | 8 BE, ns    | uvarint   | ... | ...  |
//	+---------+------+----------+-------------+-----------+-----+------+
//
// The version is always the first byte. It is 1 for inline data, or 2 if the data is in a bulk file, in which
// case data holds its length (4 BE) and a Ref. type is a raft.LogType. "appended at" is Unix time, or 0 if
// unset. extension is the length of ext, and data is the rest. There is no checksum, because Pebble's blocks
// and WAL have their own.
const (
	formatInline   = 1
	formatExternal = 2
	fixedSize      = 1 + 1 + 8 + 8

	refSize = 4 + len(Ref{})
)

// Data of at least minExternalBytes bytes may go to a bulk file, unless the extension is long, so the row of such an
// entry is always short.
const (
	minExternalBytes = 16 << 10
	maxRefRow        = 1 << 10 // maxRefRow exceeds the size of every row that refers to a bulk file
)

// isLarge reports whether the entry's data qualifies for a bulk file.
func isLarge(l *raft.Log) bool {
	return len(l.Data) >= minExternalBytes && len(l.Extensions) <= maxRefRow/2
}

// dataChecksum returns the XXH64 of an entry's data. It uses the one in the extension (8 BE), or computes it
// and stores it there if the extension is empty. Followers thus reuse the leader's checksum, which TLS
// protects along with the data.
func dataChecksum(l *raft.Log) uint64 {
	if len(l.Extensions) == 8 {
		return binary.BigEndian.Uint64(l.Extensions)
	}
	sum := xxhash.Sum64(l.Data)
	if len(l.Extensions) == 0 {
		l.Extensions = binary.BigEndian.AppendUint64(nil, sum)
	}
	return sum
}

// errDecode means that the bytes are not an entry, or were written by a newer version.
var errDecode = errors.New("a Raft log entry cannot be decoded")

// encodedSize returns the length of the entry when encoded with inline data.
func encodedSize(l *raft.Log) int {
	return fixedSize + uvarintLen(uint64(len(l.Extensions))) + len(l.Extensions) + len(l.Data)
}

// encodeInline encodes the entry with its data into b, whose length must be encodedSize(l).
func encodeInline(b []byte, l *raft.Log) { copy(b[encodeHeader(b, formatInline, l):], l.Data) }

// encodeWithRef encodes an entry whose data is in a bulk file at r.
func encodeWithRef(l *raft.Log, r Ref) []byte {
	b := make([]byte, encodedSize(l)-len(l.Data), maxRefRow)
	b = binary.BigEndian.AppendUint32(b[:encodeHeader(b, formatExternal, l)], uint32(len(l.Data)))
	return append(b, r[:]...)
}

// encodeHeader encodes everything before the data into b and returns its length.
func encodeHeader(b []byte, version byte, l *raft.Log) int {
	b[0] = version
	b[1] = byte(l.Type)
	binary.BigEndian.PutUint64(b[2:], l.Term)
	var at int64
	if !l.AppendedAt.IsZero() {
		at = l.AppendedAt.UnixNano()
	}
	binary.BigEndian.PutUint64(b[10:], uint64(at))
	n := fixedSize + binary.PutUvarint(b[fixedSize:], uint64(len(l.Extensions)))
	return n + copy(b[n:], l.Extensions)
}

// RefOf returns the bulk file reference in an encoded entry, or false if its data is inline.
func RefOf(b []byte) (Ref, bool) {
	if len(b) < fixedSize+1+refSize || b[0] != formatExternal {
		return Ref{}, false
	}
	return Ref(b[len(b)-len(Ref{}):]), true
}

// inlineSize returns the size that an encoded entry would have with its data inline.
func inlineSize(b []byte) int {
	if _, ok := RefOf(b); !ok {
		return len(b)
	}
	return len(b) - refSize + int(binary.BigEndian.Uint32(b[len(b)-refSize:]))
}

// decodeEntry parses b into l, copying the bytes. If the data is in a bulk file, l.Data holds the encoded
// reference.
func decodeEntry(b []byte, index uint64, l *raft.Log) error {
	if len(b) < fixedSize {
		return fmt.Errorf("%w: entry %d is too short (%d bytes)", errDecode, index, len(b))
	}
	if b[0] != formatInline && b[0] != formatExternal {
		return fmt.Errorf("%w: entry %d has version %d, which requires a newer version of quorumta", errDecode, index, b[0])
	}
	ext, n := binary.Uvarint(b[fixedSize:])
	if n <= 0 || ext > uint64(len(b)-fixedSize-n) {
		return fmt.Errorf("%w: entry %d is truncated", errDecode, index)
	}
	rest := append([]byte(nil), b[fixedSize+n:]...)
	*l = raft.Log{
		Index: index,
		Term:  binary.BigEndian.Uint64(b[2:]),
		Type:  raft.LogType(b[1]),
		Data:  rest[ext:],
	}
	if ext > 0 {
		l.Extensions = rest[:ext:ext]
	}
	if at := int64(binary.BigEndian.Uint64(b[10:])); at != 0 {
		l.AppendedAt = time.Unix(0, at).UTC()
	}
	return nil
}

// uvarintLen returns the encoded length of v as a uvarint.
func uvarintLen(v uint64) int {
	n := 1
	for ; v >= 0x80; v >>= 7 {
		n++
	}
	return n
}
