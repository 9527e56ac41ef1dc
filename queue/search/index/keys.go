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
//	c shard(2)                             times before which all is in segments, and counted, in ms
//	s shard(2) day(4) number(4)            segment
//	i shard(2) day(4) number(4) row(2)     ids of 128 messages of it
//	p shard(2) day(4) begin(2) number(4)   bucket: postings whose marks begin so
//	t shard(2) day(4) mark(8) number(4)    messages of the segment that have a common mark
//	o shard(2) day(4) hour(1) domain       outcomes of an hour
//
// The buckets of a day with one beginning stand together, since a search reads one of each
// segment. An index of another format is built anew.
const (
	rowFormat  = 'v'
	rowCovered = 'c'
	rowSegment = 's'
	rowIDs     = 'i'
	rowBucket  = 'p'
	rowSet     = 't'

	rowOutcomes = 'o'
)

// format is the number of this format.
const format = "4"

func shardKey(row byte, shard uint16) []byte {
	return binary.BigEndian.AppendUint16([]byte{row}, shard)
}

func dayKey(row byte, shard uint16, day uint32) []byte {
	return binary.BigEndian.AppendUint32(shardKey(row, shard), day)
}

func segmentKey(shard uint16, s segment) []byte {
	return binary.BigEndian.AppendUint32(dayKey(rowSegment, shard, s.day), s.number)
}

func idsKey(shard uint16, s segment, row uint16) []byte {
	k := binary.BigEndian.AppendUint32(dayKey(rowIDs, shard, s.day), s.number)
	return binary.BigEndian.AppendUint16(k, row)
}

// beginning is the first bits of a mark, with zeros behind them.
func beginning(mark uint64, bits uint8) uint16 { return uint16(mark>>48) &^ (0xffff >> bits) }

func bucketKey(shard uint16, s segment, mark uint64) []byte {
	k := binary.BigEndian.AppendUint16(dayKey(rowBucket, shard, s.day), beginning(mark, s.bits))
	return binary.BigEndian.AppendUint32(k, s.number)
}

func setKey(shard uint16, s segment, mark uint64) []byte {
	k := binary.BigEndian.AppendUint64(dayKey(rowSet, shard, s.day), markOf(mark))
	return binary.BigEndian.AppendUint32(k, s.number)
}

// after is the least key above all that begin so.
func after(prefix []byte) []byte {
	k := append([]byte{}, prefix...)
	for i := len(k) - 1; i >= 0; i-- {
		if k[i]++; k[i] != 0 {
			return k[:i+1]
		}
	}
	return nil
}

func (s segment) encode() []byte {
	b := binary.BigEndian.AppendUint32([]byte{s.bits}, s.count)
	return append(append(b, s.oldest...), s.newest...)
}

var errRow = errors.New("a row of the search index is corrupt")

func decodeSegment(k, v []byte) (s segment, err error) {
	if len(k) != 11 || len(v) != 5+2*keys.IDLength {
		return s, errRow
	}
	s.day, s.number = binary.BigEndian.Uint32(k[3:]), binary.BigEndian.Uint32(k[7:])
	s.bits, s.count = v[0], binary.BigEndian.Uint32(v[1:])
	s.oldest, s.newest = mail.MessageID(v[5:5+keys.IDLength]), mail.MessageID(v[5+keys.IDLength:])
	return s, nil
}
