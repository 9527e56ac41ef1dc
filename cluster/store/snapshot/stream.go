package snapshot

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"math"
)

const (
	streamMagic      = "QTSS"
	streamVersion    = 2
	fixedHeaderSize  = 4 + 2 + 2 + 8 + 8 + 32 + 16 + 2
	targetFrameBytes = 256 << 10 // a frame ends when its pairs reach this size
	maxFrameBytes    = 64 << 20  // the largest frame that a reader accepts
	trailerSize      = 8 + 32
	checksumSize     = 4
)

var streamCRCTable = crc32.MakeTable(crc32.Castagnoli)

// Header identifies the state in a stream.
type Header struct {
	Cluster string
	Shard   uint16
	// StateID distinguishes the state from other restores of a backup.
	StateID [16]byte
	// Applied and Term identify the last applied entry, and Chain is the running digest after it.
	Applied, Term uint64
	Chain         [32]byte
}

// Encode returns the header as it appears in a stream.
func (h Header) Encode() ([]byte, error) {
	if len(h.Cluster) > math.MaxUint16 {
		return nil, fmt.Errorf("the snapshot's cluster ID has an invalid length (%d bytes)", len(h.Cluster))
	}
	b := append(make([]byte, 0, fixedHeaderSize+len(h.Cluster)+checksumSize), streamMagic...)
	b = binary.BigEndian.AppendUint16(b, streamVersion)
	b = binary.BigEndian.AppendUint16(b, h.Shard)
	b = binary.BigEndian.AppendUint64(b, h.Applied)
	b = binary.BigEndian.AppendUint64(b, h.Term)
	b = append(b, h.Chain[:]...)
	b = append(b, h.StateID[:]...)
	b = binary.BigEndian.AppendUint16(b, uint16(len(h.Cluster)))
	return appendChecksum(append(b, h.Cluster...)), nil
}

// appendChecksum appends the CRC32C of b to b.
func appendChecksum(b []byte) []byte {
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, streamCRCTable))
}

// Digest computes the SHA-256 of a sequence of pairs. Each contributes its key and value lengths, as 4
// big-endian bytes each, and then its key and value.
type Digest struct {
	hash    hash.Hash
	lengths [8]byte
}

// NewDigest returns an empty Digest.
func NewDigest() *Digest { return &Digest{hash: sha256.New()} }

// Add adds a pair.
func (d *Digest) Add(key, value []byte) {
	binary.BigEndian.PutUint32(d.lengths[:4], uint32(len(key)))
	binary.BigEndian.PutUint32(d.lengths[4:], uint32(len(value)))
	_, _ = d.hash.Write(d.lengths[:]) // a hash never fails
	_, _ = d.hash.Write(key)
	_, _ = d.hash.Write(value)
}

// Sum returns the SHA-256 of the pairs so far.
func (d *Digest) Sum() [32]byte { return [32]byte(d.hash.Sum(nil)) }

// Sizer computes the exact length of a stream from the lengths of its pairs.
type Sizer struct {
	total int64
	frame int64
}

// NewSizer returns a Sizer for a stream with header h.
func NewSizer(h Header) *Sizer {
	return &Sizer{total: int64(fixedHeaderSize + len(h.Cluster) + checksumSize)}
}

// Add adds a pair with the given key and value lengths. Pairs must be added in stream order.
func (s *Sizer) Add(keyLen, valueLen int) {
	s.frame += pairSize(keyLen, valueLen)
	if s.frame >= targetFrameBytes {
		s.total = s.total + 4 + s.frame + checksumSize
		s.frame = 0
	}
}

// Total returns the length of a complete stream of the pairs so far.
func (s *Sizer) Total() int64 {
	total := s.total + 4 + trailerSize + checksumSize
	if s.frame > 0 {
		total += 4 + s.frame + checksumSize
	}
	return total
}

// pairSize returns the encoded size of a pair with the given key and value lengths.
func pairSize(keyLen, valueLen int) int64 {
	return int64(uvarintLen(uint64(keyLen)) + keyLen + uvarintLen(uint64(valueLen)) + valueLen)
}

// uvarintLen returns the encoded length of v as a uvarint.
func uvarintLen(v uint64) int {
	n := 1
	for ; v >= 0x80; v >>= 7 {
		n++
	}
	return n
}

// Writer writes a stream and keeps the first error.
type Writer struct {
	w      io.Writer
	n      int64
	err    error
	frame  []byte // four bytes for the length, then pairs
	pairs  uint64
	digest *Digest // nil if no trailer will be written
}

// NewFrameWriter returns a Writer of frames only, without header or trailer. Starting at the first pair of a frame, it
// reproduces the bytes of the full stream. Finish with Flush, not Close.
func NewFrameWriter(w io.Writer) *Writer { return &Writer{w: w} }

// NewWriter writes the header and returns a Writer for the pairs.
func NewWriter(w io.Writer, h Header) *Writer {
	out := &Writer{w: w, digest: NewDigest()}
	b, err := h.Encode()
	out.err = err
	if err == nil {
		out.write(b)
	}
	return out
}

// write writes b unless an earlier write has failed.
func (w *Writer) write(b []byte) {
	if w.err != nil {
		return
	}
	n, err := w.w.Write(b)
	w.n += int64(n)
	w.err = err
}

// WritePair writes a pair, whose key must be greater than the previous one. It does not retain key or value.
func (w *Writer) WritePair(key, value []byte) error {
	if w.err == nil && pairSize(len(key), len(value)) > maxFrameBytes-targetFrameBytes {
		w.err = fmt.Errorf("the value of database key %q is too large for a snapshot (%d bytes)", key, len(value))
	}
	if w.err != nil {
		return w.err
	}
	if len(w.frame) == 0 {
		w.frame = append(w.frame, 0, 0, 0, 0) // reserved for the frame's length
	}
	w.frame = append(binary.AppendUvarint(w.frame, uint64(len(key))), key...)
	w.frame = append(binary.AppendUvarint(w.frame, uint64(len(value))), value...)
	w.pairs++
	if w.digest != nil {
		w.digest.Add(key, value)
	}
	if len(w.frame)-4 >= targetFrameBytes {
		return w.Flush()
	}
	return w.err
}

// Flush writes the current frame, if it is not empty.
func (w *Writer) Flush() error {
	if len(w.frame) == 0 {
		return w.err
	}
	binary.BigEndian.PutUint32(w.frame, uint32(len(w.frame)-4))
	w.frame = appendChecksum(w.frame)
	w.write(w.frame)
	w.frame = w.frame[:0]
	return w.err
}

// Close writes the last frame and the trailer, and returns the stream's length. It does not close the
// destination.
func (w *Writer) Close() (int64, error) {
	_ = w.Flush() // the error is kept in w.err
	b := binary.BigEndian.AppendUint64(make([]byte, 4, 4+trailerSize+checksumSize), w.pairs)
	sum := w.digest.Sum()
	w.write(appendChecksum(append(b, sum[:]...)))
	return w.n, w.err
}
