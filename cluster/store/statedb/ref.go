package statedb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unsafe"

	"github.com/cespare/xxhash/v2"
)

// ErrDamaged means that a bulk file is missing or differs from what was appended.
var ErrDamaged = errors.New("stored message data is damaged")

// Ref locates a value in a bulk file. Its layout must never change:
//
//	+------+--------+--------+--------------------+
//	| file | offset | length | XXH64 of the value |
//	| 8 BE | 4 BE   | 4 BE   | 8 BE               |
//	+------+--------+--------+--------------------+
type Ref = [24]byte

// makeRef encodes a Ref.
func makeRef(file uint64, offset, length uint32, sum uint64) (r Ref) {
	binary.BigEndian.PutUint64(r[:], file)
	binary.BigEndian.PutUint32(r[8:], offset)
	binary.BigEndian.PutUint32(r[12:], length)
	binary.BigEndian.PutUint64(r[16:], sum)
	return r
}

// FileOf returns the number of the value's file. Files are numbered from 1 in order of creation.
func FileOf(r Ref) uint64 { return binary.BigEndian.Uint64(r[:]) }

// ChecksumOf returns the XXH64 of the value.
func ChecksumOf(r Ref) uint64 { return binary.BigEndian.Uint64(r[16:]) }

// offsetOf returns the value's offset in its file.
func offsetOf(r Ref) uint32 { return binary.BigEndian.Uint32(r[8:]) }

// lengthOf returns the value's length.
func lengthOf(r Ref) uint32 { return binary.BigEndian.Uint32(r[12:]) }

// offsetIn returns the offset of piece in whole, or false if it is not a subslice of whole.
func offsetIn(whole, piece []byte) (uint32, bool) {
	// If piece starts before whole, the unsigned difference wraps around and is out of range.
	at := uintptr(unsafe.Pointer(unsafe.SliceData(piece))) - uintptr(unsafe.Pointer(unsafe.SliceData(whole)))
	inside := len(piece) > 0 && at < uintptr(len(whole)) && uintptr(len(piece)) <= uintptr(len(whole))-at
	return uint32(at), inside
}

// sliceRef returns a Ref to piece, given that r refers to whole. It returns false if piece is not a subslice
// of whole.
func sliceRef(r Ref, whole, piece []byte) (Ref, bool) {
	at, inside := offsetIn(whole, piece)
	if !inside {
		return Ref{}, false
	}
	return makeRef(FileOf(r), offsetOf(r)+at, uint32(len(piece)), xxhash.Sum64(piece)), true
}

// verifyChecksum returns ErrDamaged if b does not match the checksum in r.
func verifyChecksum(r Ref, b []byte) error {
	if xxhash.Sum64(b) != ChecksumOf(r) {
		return fmt.Errorf("%w: checksum mismatch in the %d bytes at offset %d of file %s", ErrDamaged, len(b), offsetOf(r), fileName(FileOf(r)))
	}
	return nil
}
