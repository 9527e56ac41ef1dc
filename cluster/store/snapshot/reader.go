package snapshot

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// ErrInvalidStream means that the data is not a stream, or is truncated or damaged. Fetch it again.
var ErrInvalidStream = errors.New("the snapshot data is invalid")

// Reader reads a stream and returns only data whose checksum it has verified. All of its own errors wrap
// ErrInvalidStream.
type Reader struct {
	r       *bufio.Reader
	part    bytes.Buffer
	lastKey []byte // the last key
	pairs   uint64
	digest  *Digest
}

// NewReader returns a Reader for r, which must end where the stream does.
func NewReader(r io.Reader) *Reader {
	return &Reader{r: bufio.NewReaderSize(r, 64<<10), digest: NewDigest()}
}

// invalidStreamf returns a formatted error that wraps ErrInvalidStream.
func invalidStreamf(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrInvalidStream, fmt.Errorf(format, args...))
}

// readChecked reads n bytes and verifies the following checksum, which covers prefix and those bytes. Memory
// grows with the data received, not with n. The result is valid until the next call.
func (r *Reader) readChecked(part string, prefix []byte, n int) ([]byte, error) {
	r.part.Reset()
	if _, err := io.CopyN(&r.part, r.r, int64(n)+checksumSize); err != nil {
		return nil, invalidStreamf("the %s is truncated: %w", part, err)
	}
	b := r.part.Bytes()
	if binary.BigEndian.Uint32(b[n:]) != crc32.Update(crc32.Checksum(prefix, streamCRCTable), streamCRCTable, b[:n]) {
		return nil, invalidStreamf("the %s does not match its checksum", part)
	}
	return b[:n], nil
}

// Header reads the stream's header. It must be called first.
func (r *Reader) Header() (Header, error) {
	b := make([]byte, fixedHeaderSize)
	if _, err := io.ReadFull(r.r, b); err != nil {
		return Header{}, invalidStreamf("the header is truncated: %w", err)
	}
	if string(b[:4]) != streamMagic {
		return Header{}, invalidStreamf("it does not begin with the signature %q", streamMagic)
	}
	if v := binary.BigEndian.Uint16(b[4:]); v != streamVersion {
		return Header{}, invalidStreamf("the data has version %d, but this binary reads version %d", v, streamVersion)
	}
	cluster, err := r.readChecked("header", b, int(binary.BigEndian.Uint16(b[fixedHeaderSize-2:])))
	if err != nil {
		return Header{}, err
	}
	return Header{
		Cluster: string(cluster),
		Shard:   binary.BigEndian.Uint16(b[6:]),
		Applied: binary.BigEndian.Uint64(b[8:]),
		Term:    binary.BigEndian.Uint64(b[16:]),
		Chain:   [32]byte(b[24:]),
		StateID: [16]byte(b[56:]),
	}, nil
}

// ReadPairs calls f for every pair, after verifying its frame's checksum. It returns nil if the trailer matches and
// nothing follows it, and stops at the first error from f. Key and value are valid only during the call.
func (r *Reader) ReadPairs(f func(key, value []byte) error) error {
	for {
		var length [4]byte
		if _, err := io.ReadFull(r.r, length[:]); err != nil {
			return invalidStreamf("the data ends after %d records: %w", r.pairs, err)
		}
		n := binary.BigEndian.Uint32(length[:])
		if n == 0 {
			return r.checkTrailer(length[:])
		}
		if n > maxFrameBytes {
			return invalidStreamf("a block has an invalid size (%d bytes)", n)
		}
		b, err := r.readChecked("current block", length[:], int(n))
		if err != nil {
			return err
		}
		if err := r.parseFrame(b, f); err != nil {
			return err
		}
	}
}

// Verify reads and checks the rest of the stream, discarding the pairs.
func (r *Reader) Verify() error {
	return r.ReadPairs(func(_, _ []byte) error { return nil })
}

// Sum returns the number of pairs and their digest. It is valid once ReadPairs or Verify has returned nil.
func (r *Reader) Sum() (pairs uint64, digest [32]byte) { return r.pairs, r.digest.Sum() }

// parseFrame calls f for each pair in a frame, checking the key order and updating the digest.
func (r *Reader) parseFrame(b []byte, f func(key, value []byte) error) error {
	for len(b) > 0 {
		var pair [2][]byte
		for i := range pair {
			n, w := binary.Uvarint(b)
			if w <= 0 || n > uint64(len(b)-w) {
				return invalidStreamf("a record is truncated")
			}
			pair[i] = b[w : w+int(n)]
			b = b[w+int(n):]
		}
		key := pair[0]
		value := pair[1]
		if r.pairs > 0 && bytes.Compare(key, r.lastKey) <= 0 {
			return invalidStreamf("its database keys are not in ascending order")
		}
		r.lastKey = append(r.lastKey[:0], key...)
		r.pairs++
		r.digest.Add(key, value)
		if err := f(key, value); err != nil {
			return err
		}
	}
	return nil
}

// checkTrailer verifies the trailer's count and digest, and that nothing follows it.
func (r *Reader) checkTrailer(endMarker []byte) error {
	b, err := r.readChecked("trailer", endMarker, trailerSize)
	if err != nil {
		return err
	}
	if n := binary.BigEndian.Uint64(b); n != r.pairs {
		return invalidStreamf("the data has %d records instead of %d", r.pairs, n)
	}
	if sum := r.digest.Sum(); !bytes.Equal(sum[:], b[8:]) {
		return invalidStreamf("the overall checksum does not match")
	}
	switch _, err := r.r.ReadByte(); {
	case err == nil:
		return invalidStreamf("unexpected data after the end marker")
	case !errors.Is(err, io.EOF):
		return invalidStreamf("cannot read past the end marker: %w", err)
	}
	return nil
}
