package mail

import (
	"errors"
	"log/slog"
	"strings"
	"time"
)

// MessageID is the permanent identifier of a message: 20 lowercase Crockford base32 characters.
//
//	48 bits  Unix milliseconds when the ID was generated
//	12 bits  shard, 1 to 4095
//	40 bits  random
//
// The most significant bits come first, so IDs sort by time. The same string appears in "250 2.0.0 Ok: queued
// as", Received headers, logs, traces and "queue show". The layout must never change, because IDs outlive
// every version.
type MessageID string

const (
	crockfordAlphabet = "0123456789abcdefghjkmnpqrstvwxyz"
	idLength          = 20
)

// ErrBadID is returned for a string that is not a message id.
var ErrBadID = errors.New("not a message id: expected 20 characters from 0-9 and a-z, excluding i, l, o and u")

// NewMessageID builds an ID from a timestamp, a shard and random bytes.
func NewMessageID(now time.Time, shard uint16, random [5]byte) MessageID {
	hi := uint64(now.UnixMilli())<<12 | uint64(shard&0xfff) // 60 bits: 12 characters
	var lo uint64                                           // 40 bits: 8 characters
	for _, b := range random {
		lo = lo<<8 | uint64(b)
	}
	var s [idLength]byte
	for i := range 12 {
		s[i] = crockfordAlphabet[hi>>(55-5*i)&31]
	}
	for i := range 8 {
		s[12+i] = crockfordAlphabet[lo>>(35-5*i)&31]
	}
	return MessageID(s[:])
}

// ParseMessageID parses an ID in its standard or hexadecimal form, ignoring case.
func ParseMessageID(s string) (MessageID, error) {
	if len(s) == hexLength {
		s = idFromHex(s)
	}
	if len(s) != idLength {
		return "", ErrBadID
	}
	canonical := true
	for i := range idLength {
		v := crockfordValues[s[i]]
		if v == 0 {
			return "", ErrBadID
		}
		canonical = canonical && s[i] == crockfordAlphabet[v-1]
	}
	if canonical {
		return MessageID(s), nil
	}
	return MessageID(strings.ToLower(s)), nil
}

// LogValue implements slog.LogValuer: an id is logged as a string.
func (id MessageID) LogValue() slog.Value { return slog.StringValue(string(id)) }

// Shard returns the message's shard, or 0 if id is invalid.
func (id MessageID) Shard() uint16 { return uint16(id.timeAndShardBits() & 0xfff) }

// Time returns when the ID was generated, to the millisecond, or the zero time if id is invalid.
func (id MessageID) Time() time.Time {
	hi := id.timeAndShardBits()
	if hi == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(hi >> 12)).UTC()
}

// timeAndShardBits returns the first 60 bits (timestamp and shard), or 0 if id is invalid.
func (id MessageID) timeAndShardBits() uint64 {
	if len(id) != idLength {
		return 0
	}
	var hi uint64
	for i := range 12 {
		// The table stores each value plus 1, so 0 marks an invalid character.
		v := crockfordValues[id[i]]
		if v == 0 {
			return 0
		}
		hi = hi<<5 | uint64(v-1)
	}
	return hi
}

// crockfordValues maps each character, in either case, to its value plus one. Invalid characters map to 0.
var crockfordValues = [256]uint8{
	'0': 1, '1': 2, '2': 3, '3': 4, '4': 5, '5': 6, '6': 7, '7': 8, '8': 9, '9': 10,
	'a': 11, 'b': 12, 'c': 13, 'd': 14, 'e': 15, 'f': 16, 'g': 17, 'h': 18, 'j': 19, 'k': 20, 'm': 21,
	'n': 22, 'p': 23, 'q': 24, 'r': 25, 's': 26, 't': 27, 'v': 28, 'w': 29, 'x': 30, 'y': 31, 'z': 32,
	'A': 11, 'B': 12, 'C': 13, 'D': 14, 'E': 15, 'F': 16, 'G': 17, 'H': 18, 'J': 19, 'K': 20, 'M': 21,
	'N': 22, 'P': 23, 'Q': 24, 'R': 25, 'S': 26, 'T': 27, 'V': 28, 'W': 29, 'X': 30, 'Y': 31, 'Z': 32,
}
