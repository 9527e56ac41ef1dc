package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
)

// An entry's value in the log. Its index is in the key.
//
//	+---------+------+----------+-------------+-----------+-----+------+
//	| version | type | term     | appended at | extension | ext | data |
//	| 1       | 1    | 8 BE     | 8 BE, ns    | uvarint   | ... | ...  |
//	+---------+------+----------+-------------+-----------+-----+------+
//
// version is the first byte for ever: 1, or 2 where the data are kept apart and data is
// their length, 4 BE, and a Ref to them; type is raft.LogType; appended at counts from
// 1970 and is 0 where the entry has no such time; extension is the length of ext;
// data is the rest. Blocks and WAL carry their own checksums.
const (
	inline = 1
	apart  = 2
	fixed  = 1 + 1 + 8 + 8

	referred = 4 + len(Ref{})
)

// Data of so many bytes are kept apart, unless the extension is long: the row of such
// an entry is a short one.
const (
	apartFrom    = 16 << 10
	shortestData = 1 << 10 // no row of an entry that is kept apart is as long
)

// large reports whether the entry's data are kept apart.
func large(l *raft.Log) bool { return len(l.Data) >= apartFrom && len(l.Extensions) <= shortestData/2 }

// sumOf is the XXH64 of an entry's data. It is in the extension, 8 BE, or else computed and
// put there: so the leader's goes to its followers, and TLS vouches for it as for the data.
func sumOf(l *raft.Log) uint64 {
	if len(l.Extensions) == 8 {
		return binary.BigEndian.Uint64(l.Extensions)
	}
	sum := xxhash.Sum64(l.Data)
	if len(l.Extensions) == 0 {
		l.Extensions = binary.BigEndian.AppendUint64(nil, sum)
	}
	return sum
}

// ErrDecode: the bytes are not an entry, or a newer program wrote them.
var ErrDecode = errors.New("log entry cannot be decoded")

// sizeOf is the length of the encoded entry with its data.
func sizeOf(l *raft.Log) int {
	return fixed + uvarintLen(uint64(len(l.Extensions))) + len(l.Extensions) + len(l.Data)
}

// put encodes the entry into b, which is sizeOf long.
func put(b []byte, l *raft.Log) { copy(b[putHead(b, inline, l):], l.Data) }

// putApart encodes an entry whose data are at r.
func putApart(l *raft.Log, r Ref) []byte {
	b := make([]byte, sizeOf(l)-len(l.Data), shortestData)
	b = binary.BigEndian.AppendUint32(b[:putHead(b, apart, l)], uint32(len(l.Data)))
	return append(b, r[:]...)
}

// putHead encodes what comes before the data, and returns its length.
func putHead(b []byte, version byte, l *raft.Log) int {
	b[0], b[1] = version, byte(l.Type)
	binary.BigEndian.PutUint64(b[2:], l.Term)
	var at int64
	if !l.AppendedAt.IsZero() {
		at = l.AppendedAt.UnixNano()
	}
	binary.BigEndian.PutUint64(b[10:], uint64(at))
	n := fixed + binary.PutUvarint(b[fixed:], uint64(len(l.Extensions)))
	return n + copy(b[n:], l.Extensions)
}

// RefOf is where the data of an encoded entry are kept apart; false if they are not.
func RefOf(b []byte) (Ref, bool) {
	if len(b) < fixed+1+referred || b[0] != apart {
		return Ref{}, false
	}
	return Ref(b[len(b)-len(Ref{}):]), true
}

// lengthOf is what sizeOf says of an encoded entry.
func lengthOf(b []byte) int {
	if _, ok := RefOf(b); !ok {
		return len(b)
	}
	return len(b) - referred + int(binary.BigEndian.Uint32(b[len(b)-referred:]))
}

// decode fills the entry with copies of what is in b. The data of one that is kept
// apart are an encoded reference.
func decode(b []byte, index uint64, l *raft.Log) error {
	if len(b) < fixed {
		return fmt.Errorf("%w: entry %d has %d bytes", ErrDecode, index, len(b))
	}
	if b[0] != inline && b[0] != apart {
		return fmt.Errorf("%w: entry %d has version %d, which requires a newer version of quorumta", ErrDecode, index, b[0])
	}
	ext, n := binary.Uvarint(b[fixed:])
	if n <= 0 || ext > uint64(len(b)-fixed-n) {
		return fmt.Errorf("%w: entry %d is truncated", ErrDecode, index)
	}
	rest := append([]byte(nil), b[fixed+n:]...)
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

// uvarintLen is the length of the number as a uvarint.
func uvarintLen(v uint64) int {
	n := 1
	for ; v >= 0x80; v >>= 7 {
		n++
	}
	return n
}
