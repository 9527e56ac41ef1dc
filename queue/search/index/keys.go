package index

import (
	"encoding/binary"
	"errors"

	"quorumta/mail"
	"quorumta/queue/state/keys"
)

// The rows of the index. Numbers are big-endian.
//
//	v                                      format of the index
//	c shard(2)                             times up to which records are indexed and counted, in ms
//	s shard(2) day(4) number(4)            segment
//	i shard(2) day(4) number(4) row(2)     IDs of 128 messages of a segment
//	p shard(2) day(4) begin(2) number(4)   bucket: postings whose hashes start with begin
//	t shard(2) day(4) hash(8) number(4)    bitmap of the segment's messages with a common hash
//	o shard(2) day(4) hour(1) domain       outcomes of an hour
//
// A day's buckets with the same prefix are adjacent, because a search reads one from each segment. An index
// with a different format is rebuilt.
const (
	rowFormat  = 'v'
	rowCovered = 'c'
	rowSegment = 's'
	rowIDs     = 'i'
	rowBucket  = 'p'
	rowBitmap  = 't'

	rowOutcomes = 'o'
)

// formatVersion is the version of the row layout.
const formatVersion = "6"

// shardKey returns the key prefix of a shard's rows of one type.
func shardKey(row byte, shard uint16) []byte {
	return binary.BigEndian.AppendUint16([]byte{row}, shard)
}

// dayKey returns the key prefix of a shard's rows of one type for one day.
func dayKey(row byte, shard uint16, day uint32) []byte {
	return binary.BigEndian.AppendUint32(shardKey(row, shard), day)
}

// segmentKey returns the key of a segment's metadata row.
func segmentKey(shard uint16, s segment) []byte {
	return binary.BigEndian.AppendUint32(dayKey(rowSegment, shard, s.day), s.number)
}

// idsKey returns the key of one row of a segment's message IDs.
func idsKey(shard uint16, s segment, row uint16) []byte {
	k := binary.BigEndian.AppendUint32(dayKey(rowIDs, shard, s.day), s.number)
	return binary.BigEndian.AppendUint16(k, row)
}

// bucketPrefix returns the top bits of hash, padded with zeros to 16 bits.
func bucketPrefix(hash uint64, bits uint8) uint16 { return uint16(hash>>48) &^ (0xffff >> bits) }

// bucketKey returns the key of the segment's bucket that holds hash.
func bucketKey(shard uint16, s segment, hash uint64) []byte {
	k := binary.BigEndian.AppendUint16(dayKey(rowBucket, shard, s.day), bucketPrefix(hash, s.bucketBits))
	return binary.BigEndian.AppendUint32(k, s.number)
}

// bitmapKey returns the key of the segment's bitmap for a common hash.
func bitmapKey(shard uint16, s segment, hash uint64) []byte {
	k := binary.BigEndian.AppendUint64(dayKey(rowBitmap, shard, s.day), hashOf(hash))
	return binary.BigEndian.AppendUint32(k, s.number)
}

// prefixEnd returns the smallest key that is greater than all keys with the prefix.
func prefixEnd(prefix []byte) []byte {
	k := append([]byte{}, prefix...)
	for i := len(k) - 1; i >= 0; i-- {
		k[i]++
		if k[i] != 0 {
			return k[:i+1]
		}
	}
	return nil
}

// encode returns the value of the segment's metadata row.
func (s segment) encode() []byte {
	b := binary.BigEndian.AppendUint32([]byte{s.bucketBits}, s.count)
	return append(append(b, s.oldest...), s.newest...)
}

var errCorruptRow = errors.New("an entry in the search index is corrupt")

// decodeSegment decodes the key and value of a segment's metadata row.
func decodeSegment(k, v []byte) (s segment, err error) {
	// Key: row type (1 byte), shard (2), day (4), number (4). Value: bucket bits (1), count (4), oldest and newest ID.
	if len(k) != 11 || len(v) != 5+2*keys.IDLength {
		return s, errCorruptRow
	}
	s.day = binary.BigEndian.Uint32(k[3:])
	s.number = binary.BigEndian.Uint32(k[7:])
	s.bucketBits = v[0]
	s.count = binary.BigEndian.Uint32(v[1:])
	s.oldest = mail.MessageID(v[5 : 5+keys.IDLength])
	s.newest = mail.MessageID(v[5+keys.IDLength:])
	return s, nil
}
