package scale

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"os"
)

// pairsPerFrame is the number of pairs in a frame. With values of at most 256 KiB, a frame stays far below the
// reader's limit of 64 MiB.
const pairsPerFrame = 64

// castagnoli is the CRC32C table used for all checksums.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendSum appends the CRC32C of b to b.
func appendSum(b []byte) []byte {
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// backupWriter writes a backup and keeps the first error.
type backupWriter struct {
	file     *os.File
	buffered *bufio.Writer
	w        io.Writer // writes to both the file and the digest
	digest   hash.Hash
	sections uint32
	err      error
}

// createBackup creates a new backup file and writes its header.
func createBackup(path string, header []byte) (*backupWriter, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	o := &backupWriter{file: f, buffered: bufio.NewWriterSize(f, 1<<20), digest: sha256.New()}
	o.w = io.MultiWriter(o.buffered, o.digest)
	o.write(header)
	return o, nil
}

// write writes b unless an earlier write has failed.
func (o *backupWriter) write(b []byte) {
	if o.err == nil {
		_, o.err = o.w.Write(b)
	}
}

// writeSection writes a section with the pairs that rows yields. Their number and total size must match pairs
// and size.
func (o *backupWriter) writeSection(header []byte, pairs, size int64, rows func(pair func(backupRow))) error {
	frames := (pairs + pairsPerFrame - 1) / pairsPerFrame
	// Each frame adds a 4-byte length and a checksum.
	length := int64(len(header)) + size + frames*(4+sumSize) + streamTrailer
	o.write(appendSum(binary.BigEndian.AppendUint64([]byte{sectionTag}, uint64(length))))
	o.write(header)
	s := frameWriter{out: o, digest: sha256.New()}
	rows(s.writePair)
	s.end()
	o.sections++
	if o.err == nil && (s.pairs != pairs || s.size != size) {
		o.err = fmt.Errorf("expected %d rows of %d bytes in total, got %d rows of %d bytes", pairs, size, s.pairs, s.size)
	}
	return o.err
}

// close writes the trailer and closes the file.
func (o *backupWriter) close() error {
	o.write(binary.BigEndian.AppendUint32([]byte{trailerTag}, o.sections))
	o.write(o.digest.Sum(nil))
	return errors.Join(o.err, o.buffered.Flush(), o.file.Close())
}

// frameWriter writes the frames of one section.
type frameWriter struct {
	out    *backupWriter
	digest hash.Hash
	frame  []byte // four bytes for the length, then pairs
	pairs  int64
	size   int64
	head   [8]byte
}

// writePair appends a pair to the current frame. It does not retain r.
func (w *frameWriter) writePair(r backupRow) {
	if len(w.frame) == 0 {
		w.frame = append(w.frame, 0, 0, 0, 0)
	}
	before := len(w.frame)
	w.frame = append(binary.AppendUvarint(w.frame, uint64(len(r.key))), r.key...)
	w.frame = append(binary.AppendUvarint(w.frame, uint64(len(r.value))), r.value...)
	w.size += int64(len(w.frame) - before)
	binary.BigEndian.PutUint32(w.head[:4], uint32(len(r.key)))
	binary.BigEndian.PutUint32(w.head[4:], uint32(len(r.value)))
	for _, b := range [][]byte{w.head[:], r.key, r.value} {
		_, _ = w.digest.Write(b) // a hash never fails
	}
	w.pairs++
	if w.pairs%pairsPerFrame == 0 {
		w.flush()
	}
}

// flush writes the current frame, if it is not empty.
func (w *frameWriter) flush() {
	if len(w.frame) == 0 {
		return
	}
	binary.BigEndian.PutUint32(w.frame, uint32(len(w.frame)-4))
	w.frame = appendSum(w.frame)
	w.out.write(w.frame)
	w.frame = w.frame[:0]
}

// end writes the last frame and the trailer.
func (w *frameWriter) end() {
	w.flush()
	b := binary.BigEndian.AppendUint64(make([]byte, 4, streamTrailer), uint64(w.pairs))
	w.out.write(appendSum(w.digest.Sum(b)))
}
