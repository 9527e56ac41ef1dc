package mailimport

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/wal"
)

// sourceFS is the file system through which Pebble reads a database in read-only mode. It does not create the
// lock file, and presents each WAL without its damaged records, at which Pebble would stop.
type sourceFS struct {
	vfs.FS
	// onDamage is called for a damaged WAL, and written for each key that a WAL sets.
	onDamage func(error)
	onKey    func(key []byte)
}

// Lock implements vfs.FS.
func (sourceFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// Open implements vfs.FS. For a write-ahead log, it returns a copy in memory with only the intact records, so that Pebble
// can replay what follows any damage. It reports the damage and the keys that the log sets, and leaves the file unchanged.
func (s sourceFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	number, _, ok := wal.ParseLogFilename(filepath.Base(name))
	if !ok {
		return s.FS.Open(name, options...)
	}
	raw, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	var clean bytes.Buffer
	w := record.NewWriter(&clean)
	records, intact := intactWALRecords(raw, uint32(number))
	if !intact {
		s.onDamage(fmt.Errorf("%s is damaged; some of its records were skipped", name))
	}
	for _, r := range records {
		s.reportKeys(r)
		_, writeErr := w.WriteRecord(r)
		err = errors.Join(err, writeErr)
	}
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, err
	}
	return vfs.NewMemFile(clean.Bytes()), nil
}

// reportKeys calls written for the keys that a batch sets.
func (s sourceFS) reportKeys(repr []byte) {
	var b pebble.Batch
	if b.SetRepr(repr) != nil {
		return // Pebble reports it
	}
	for r := b.Reader(); ; {
		kind, key, _, ok, _ := r.Next()
		if !ok {
			return
		}
		if kind == pebble.InternalKeyKindSet {
			s.onKey(key)
		}
	}
}

// A WAL is a sequence of chunks that do not cross the boundaries of blocks (Pebble's package record):
//
//	+----------+--------+------+------------+---------------+---------+
//	| checksum | length | type | WAL number | synced offset | payload |
//	| 4 LE     | 2 LE   | 1    | 4 LE       | 8, optional   | length  |
//	+----------+--------+------+------------+---------------+---------+
//
// Types 5 to 8 lack the synced offset and types 9 to 12 have it. Each four are a whole record and its first,
// middle and last chunk. The checksum covers everything from the type on.
const (
	walBlockSize            = 32 << 10
	shortHeader, longHeader = 11, 19

	firstShortType, firstLongType, lastType = 5, 9, 12

	wholeChunk, firstChunk, lastChunk = 0, 1, 3
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// intactWALRecords returns the records of a WAL whose chunks are all intact. whole is false if it had to skip
// damage. Anything after the last intact chunk is a torn write, or left from the file's previous use.
func intactWALRecords(raw []byte, number uint32) (records [][]byte, intact bool) {
	var pending []byte
	intact = true
	expected := 0
	for at := 0; at < len(raw); {
		position, payload, size := parseWALChunk(raw[at:], number)
		if size == 0 {
			at++
			continue
		}
		if padding := at%walBlockSize == 0 && at-expected < longHeader; at != expected && !padding {
			intact = false
			pending = nil
		}
		at += size
		expected = at
		switch {
		case position == wholeChunk:
			records = append(records, payload)
			pending = nil
		case position == firstChunk:
			pending = append([]byte{}, payload...)
		case pending == nil: // the start of this record was lost
		case position == lastChunk:
			records = append(records, append(pending, payload...))
			pending = nil
		default:
			pending = append(pending, payload...)
		}
	}
	return records, intact
}

// parseWALChunk parses the chunk at the start of b. size is 0 unless it is intact and belongs to the WAL. number is the
// WAL's file number, and position says whether the chunk is a whole record or its first, middle or last part.
func parseWALChunk(b []byte, number uint32) (position byte, payload []byte, size int) {
	// The header starts with the checksum (bytes 0-3), payload length (4-5), type (6) and WAL number (7-10).
	if len(b) < shortHeader || b[6] < firstShortType || b[6] > lastType || binary.LittleEndian.Uint32(b[7:]) != number {
		return 0, nil, 0
	}
	header := shortHeader
	if b[6] >= firstLongType {
		header = longHeader
	}
	size = header + int(binary.LittleEndian.Uint16(b[4:]))
	if size > len(b) {
		return 0, nil, 0
	}
	sum := crc32.Checksum(b[6:size], castagnoli)
	if (sum>>15|sum<<17)+0xa282ead8 != binary.LittleEndian.Uint32(b) { // LevelDB's masked form
		return 0, nil, 0
	}
	return (b[6] - firstShortType) % 4, b[header:size], size
}
