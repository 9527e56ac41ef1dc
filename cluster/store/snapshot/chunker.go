package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
)

// chunker splits the stream written to it into chunks, and keeps enough to regenerate each one. The header,
// each frame and the trailer must arrive in one Write each.
type chunker struct {
	header    []byte   // the header
	firstKeys [][]byte // the first key of each chunk
	trailer   []byte   // the trailer
	chunks    []Chunk

	size int64 // size of the current chunk
	hash hash.Hash
}

func newChunker() *chunker { return &chunker{hash: sha256.New()} }

// Write implements io.Writer. It records the first key of each chunk, and ends a chunk at targetChunkBytes or the trailer.
func (c *chunker) Write(b []byte) (int, error) {
	switch {
	case c.header == nil:
		c.header = bytes.Clone(b)
	case binary.BigEndian.Uint32(b) == 0:
		c.trailer = bytes.Clone(b)
	case len(c.firstKeys) == len(c.chunks):
		key, err := frameFirstKey(b)
		if err != nil {
			return 0, err
		}
		c.firstKeys = append(c.firstKeys, key)
	}
	_, _ = c.hash.Write(b) // a hash never fails
	c.size += int64(len(b))
	if c.trailer != nil || c.size >= targetChunkBytes {
		c.endChunk()
	}
	return len(b), nil
}

// endChunk records the size and digest of the current chunk and starts a new one.
func (c *chunker) endChunk() {
	if len(c.firstKeys) == len(c.chunks) {
		c.firstKeys = append(c.firstKeys, nil) // the chunk has only the trailer
	}
	c.chunks = append(c.chunks, Chunk{Size: c.size, Digest: [32]byte(c.hash.Sum(nil))})
	c.size = 0
	c.hash.Reset()
}

// frameFirstKey returns the key of a frame's first pair.
func frameFirstKey(frame []byte) ([]byte, error) {
	length, n := binary.Uvarint(frame[4:])
	if n <= 0 || length > uint64(len(frame)-4-n) {
		return nil, errors.New("cannot split the snapshot into chunks: a database key is truncated")
	}
	return bytes.Clone(frame[4+n:][:length]), nil
}

// regenerate rebuilds chunk i from the same view and verifies its digest.
func (c *chunker) regenerate(view PinnableView, i int) ([]byte, error) {
	chunk := c.chunks[i]
	b := limitedBuffer{remaining: int(chunk.Size)}
	b.Grow(int(chunk.Size))
	if i == 0 {
		_, _ = b.Write(c.header) // always fits
	}
	if i == len(c.chunks)-1 {
		b.remaining -= len(c.trailer)
	}
	if c.firstKeys[i] != nil {
		if err := view.WriteFrames(&b, c.firstKeys[i]); err != nil && !errors.Is(err, errChunkFull) {
			return nil, err
		}
	}
	if i == len(c.chunks)-1 {
		b.remaining += len(c.trailer)
		_, _ = b.Write(c.trailer) // always fits
	}
	if sha256.Sum256(b.Bytes()) != chunk.Digest {
		return nil, fmt.Errorf("snapshot chunk %d has changed since it was first read; the shard's database files may be damaged", i)
	}
	return b.Bytes(), nil
}

// errChunkFull stops the view from writing frames that belong to the next chunk.
var errChunkFull = errors.New("the snapshot chunk is full")

// limitedBuffer is a buffer that returns errChunkFull once it reaches or would exceed room bytes.
type limitedBuffer struct {
	bytes.Buffer
	remaining int
}

var _ io.Writer = (*limitedBuffer)(nil)

// Write implements io.Writer.
func (l *limitedBuffer) Write(b []byte) (int, error) {
	if len(b) > l.remaining-l.Len() {
		return 0, errChunkFull
	}
	n, _ := l.Buffer.Write(b) // never fails
	if l.Len() == l.remaining {
		return n, errChunkFull
	}
	return n, nil
}
