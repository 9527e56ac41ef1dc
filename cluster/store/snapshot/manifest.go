package snapshot

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
)

// The wire format of a manifest:
//
//	magic 4 · version 2 · id 16 · length of header 4 · header · number of chunks 4 ·
//	chunks (length 4 · SHA-256 32, each) · CRC32C 4
//
// Numbers are big-endian, header is the stream's header, and the checksum covers all preceding bytes. The
// positions of magic and version never change.
const (
	manifestMagic        = "QTSM"
	manifestVersion      = 1
	manifestFixedSize    = 4 + 2 + 16 + 4
	chunkRecordSize      = 4 + 32
	manifestChecksumSize = 4

	// targetChunkBytes is the target chunk size. A chunk ends with the frame that reaches it.
	targetChunkBytes = 1 << 20
	// maxChunkBytes is the largest chunk that a receiver accepts. It allows for a full chunk plus the largest
	// frame.
	maxChunkBytes = 80 << 20
	// maxManifestBytes is the maximum size of a manifest in bytes, enough for about 400 GB of state.
	maxManifestBytes = 16 << 20
)

var manifestCRCTable = crc32.MakeTable(crc32.Castagnoli)

// ErrInvalidTransfer means that a manifest is invalid or a chunk does not match it. Fetch it again.
var ErrInvalidTransfer = errors.New("invalid snapshot transfer")

// PinID identifies a pinned view.
type PinID [16]byte

// String returns the ID in hexadecimal.
func (id PinID) String() string { return hex.EncodeToString(id[:]) }

// Manifest lists the chunks of a stream.
type Manifest struct {
	ID     PinID
	Header Header
	Chunks []Chunk // in stream order
}

// Chunk describes one piece of a stream.
type Chunk struct {
	Size   int64 // bytes
	Digest [32]byte
}

// Size returns the length of the whole stream in bytes.
func (m *Manifest) Size() (n int64) {
	for _, c := range m.Chunks {
		n += c.Size
	}
	return n
}

// Encode returns the manifest in its wire format.
func (m *Manifest) Encode() ([]byte, error) {
	header, err := m.Header.Encode()
	if err != nil {
		return nil, err
	}
	if len(m.Chunks) > (maxManifestBytes-manifestFixedSize-len(header)-8)/chunkRecordSize {
		return nil, fmt.Errorf("the shard's data is too large to transfer as a snapshot (%d chunks)", len(m.Chunks))
	}
	b := binary.BigEndian.AppendUint16([]byte(manifestMagic), manifestVersion)
	b = append(b, m.ID[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(len(header)))
	b = append(b, header...)
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Chunks)))
	for _, c := range m.Chunks {
		b = binary.BigEndian.AppendUint32(b, uint32(c.Size))
		b = append(b, c.Digest[:]...)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, manifestCRCTable)), nil
}

// IsManifest reports whether b, of at least 4 bytes, starts a manifest rather than a stream.
func IsManifest(b []byte) bool { return bytes.HasPrefix(b, []byte(manifestMagic)) }

// DecodeManifest is the inverse of Encode.
func DecodeManifest(b []byte) (*Manifest, error) {
	n := len(b) - manifestChecksumSize
	switch {
	case n < manifestFixedSize || len(b) > maxManifestBytes || !IsManifest(b):
		return nil, fmt.Errorf("%w: the data (%d bytes) is not a snapshot manifest", ErrInvalidTransfer, len(b))
	case binary.BigEndian.Uint32(b[n:]) != crc32.Checksum(b[:n], manifestCRCTable):
		return nil, fmt.Errorf("%w: the manifest (list of chunks) does not match its checksum", ErrInvalidTransfer)
	case binary.BigEndian.Uint16(b[4:]) != manifestVersion:
		return nil, fmt.Errorf("%w: the manifest requires a newer version of quorumta", ErrInvalidTransfer)
	}
	m := &Manifest{ID: PinID(b[6:22])}
	rest := b[manifestFixedSize:n]
	length := int(binary.BigEndian.Uint32(b[22:]))
	if length > len(rest)-4 {
		return nil, fmt.Errorf("%w: the manifest (list of chunks) is truncated", ErrInvalidTransfer)
	}
	var err error
	m.Header, err = NewReader(bytes.NewReader(rest[:length])).Header()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidTransfer, err)
	}
	count := binary.BigEndian.Uint32(rest[length:])
	chunks := rest[length+4:]
	if uint64(len(chunks)) != uint64(count)*chunkRecordSize {
		return nil, fmt.Errorf("%w: the manifest should list %d chunks, but has the wrong size (%d bytes)", ErrInvalidTransfer, count, len(chunks))
	}
	for ; len(chunks) > 0; chunks = chunks[chunkRecordSize:] {
		c := Chunk{Size: int64(binary.BigEndian.Uint32(chunks)), Digest: [32]byte(chunks[4:])}
		if c.Size == 0 || c.Size > maxChunkBytes {
			return nil, fmt.Errorf("%w: a chunk has an invalid size (%d bytes)", ErrInvalidTransfer, c.Size)
		}
		m.Chunks = append(m.Chunks, c)
	}
	return m, nil
}
