// Package tempfile buffers message content on disk without leaving it there. A file is unlinked as soon as it is
// created, and is encrypted with a random key that exists only in memory, so the blocks that it frees reveal
// nothing. No other process can name the file, so the cipher need not authenticate: it is AES-256 in counter mode,
// which allows reads at any offset.
package tempfile

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"
	"os"
)

// bufferSize is how much is encrypted for one write to the disk.
const bufferSize = 64 << 10

// File is a temporary file that only grows. ReadAt is safe for concurrent use, and the other methods are not.
type File struct {
	f     *os.File
	block cipher.Block
	size  int64
	// buffer holds the ciphertext of one write.
	buffer []byte
	// err is the error of a failed write. It is final, because writing at the same offset again would reuse the
	// key stream.
	err error
}

// Create returns an empty file in dir, or in the system's temporary directory if dir is "". pattern is that of
// os.CreateTemp.
func Create(dir, pattern string) (*File, error) {
	f, err := os.CreateTemp(dir, pattern)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &File{f: f, block: newBlock()}, nil
}

// newBlock returns a cipher with a random key.
func newBlock() cipher.Block {
	key := make([]byte, 32)
	_, _ = rand.Read(key)          // never fails
	block, _ := aes.NewCipher(key) // fails only for an invalid length
	return block
}

// Write appends p.
func (t *File) Write(p []byte) (written int, err error) {
	if need := min(len(p), bufferSize); len(t.buffer) < need {
		t.buffer = make([]byte, need)
	}
	for written < len(p) && t.err == nil {
		chunk := t.buffer[:min(len(p)-written, bufferSize)]
		t.streamAt(t.size).XORKeyStream(chunk, p[written:written+len(chunk)])
		var n int
		n, t.err = t.f.WriteAt(chunk, t.size)
		written += n
		t.size += int64(n)
	}
	return written, t.err
}

// ReadAt implements io.ReaderAt.
func (t *File) ReadAt(p []byte, offset int64) (int, error) {
	n, err := t.f.ReadAt(p, offset)
	if n > 0 {
		t.streamAt(offset).XORKeyStream(p[:n], p[:n])
	}
	return n, err
}

// Reader returns a reader over everything written so far.
func (t *File) Reader() *io.SectionReader { return io.NewSectionReader(t, 0, t.size) }

// Reset empties the file and replaces its key, so that it can be used again.
func (t *File) Reset() error {
	t.block = newBlock()
	t.size = 0
	t.err = t.f.Truncate(0)
	return t.err
}

// Close frees the file's space.
func (t *File) Close() error { return t.f.Close() }

// streamAt returns the key stream from an offset in the file.
func (t *File) streamAt(offset int64) cipher.Stream {
	var counter, skipped [aes.BlockSize]byte
	binary.BigEndian.PutUint64(counter[8:], uint64(offset/aes.BlockSize))
	stream := cipher.NewCTR(t.block, counter[:])
	stream.XORKeyStream(skipped[:], skipped[:offset%aes.BlockSize])
	return stream
}
