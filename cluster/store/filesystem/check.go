package filesystem

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
	"github.com/cockroachdb/pebble/v2/wal"
)

// ErrDamaged means that a Pebble file differs from what was synced. The store cannot be trusted, and the node
// must rejoin as new.
var ErrDamaged = errors.New("the file is damaged; run quorumta cluster rejoin")

// Expected holds facts about a Pebble database that were recorded outside its files.
type Expected struct {
	// Manifest is the last length reported by WatchManifests.
	Manifest ManifestLength
	// WAL is the number of the WAL created when the database was last opened. Older ones have been flushed to
	// tables.
	WAL uint64
}

// ManifestLength is a MANIFEST's file number and synced length.
type ManifestLength struct {
	Number uint64
	Bytes  int64
}

const (
	manifestPrefix = "MANIFEST-"
	markerName     = "manifest"
	// A WAL's trailer is a chunk header of at least this many bytes.
	trailerSize = 11
)

// Check verifies the MANIFEST and WALs in a database directory before Pebble opens it, and changes nothing.
// Errors name the file, and wrap ErrDamaged if one of these rules is violated:
//
//   - The MANIFEST must be intact up to its last synced length, which WatchManifests reports and a mark records.
//   - Every WAL but the newest must end with Pebble's trailer, since it was closed before the next was
//     started.
//   - The newest WAL must not be damaged before an offset that it records as synced. Data missing from its
//     very end is detected by the logs' marks instead.
func Check(fs vfs.FS, dir string, expected Expected) error {
	if err := checkManifest(fs, dir, expected.Manifest); err != nil {
		return err
	}
	return checkWALs(fs, dir, expected.WAL)
}

// checkManifest verifies that the current MANIFEST is intact up to its synced length.
func checkManifest(fs vfs.FS, dir string, synced ManifestLength) error {
	name, err := atomicfs.ReadMarker(fs, dir, markerName)
	if err != nil {
		return err
	}
	if name == "" {
		if synced.Number > 0 {
			return fmt.Errorf("%s: none of the database's MANIFEST files is marked as current: %w", dir, ErrDamaged)
		}
		return nil // a new store
	}
	path := fs.PathJoin(dir, name)
	number, err := strconv.ParseUint(strings.TrimPrefix(name, manifestPrefix), 10, 64)
	if err != nil {
		return fmt.Errorf("%s is not a valid name for a database MANIFEST file: %w", path, ErrDamaged)
	}
	m, err := scanRecords(fs, path, 0)
	switch {
	case err != nil:
		return err
	case m.validEnd == 0:
		return fmt.Errorf("%s has no valid first record: %w", path, ErrDamaged)
	case number == synced.Number && m.validEnd < synced.Bytes:
		return fmt.Errorf("%s contains only %d valid bytes, although %d had been written to disk: %w", path, m.validEnd, synced.Bytes, ErrDamaged)
	}
	// Anything torn beyond that was still being written at the crash, so nothing depends on it.
	return nil
}

// checkWALs verifies the WALs numbered firstNumber or higher.
func checkWALs(fs vfs.FS, dir string, firstNumber uint64) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	paths := map[uint64]string{}
	var numbers []uint64
	for _, name := range names {
		if n, _, ok := wal.ParseLogFilename(name); ok && uint64(n) >= firstNumber {
			paths[uint64(n)] = fs.PathJoin(dir, name)
			numbers = append(numbers, uint64(n))
		}
	}
	slices.Sort(numbers)
	open := "" // the newest WAL so far without a trailer
	for _, n := range numbers {
		path := paths[n]
		f, err := scanRecords(fs, path, n)
		switch {
		case err != nil:
			return err
		case f.damaged:
			return fmt.Errorf("%s is unreadable from byte %d onward: %w", path, f.validEnd, ErrDamaged)
		case f.validEnd > 0 && open != "":
			return fmt.Errorf("%s is truncated: its end marker is missing: %w", open, ErrDamaged)
		case !f.closed:
			open = path
		}
	}
	return nil
}

// recordScan is the result of scanning a WAL or MANIFEST.
type recordScan struct {
	validEnd int64 // end offset of the last valid record
	closed   bool  // the file has a trailer
	damaged  bool  // later data shows that more had been synced
}

// scanRecords reads a WAL or MANIFEST to its end and reports how much of it is valid.
func scanRecords(fs vfs.FS, path string, number uint64) (found recordScan, err error) {
	f, err := fs.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return found, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return found, err
	}
	r := newRecordReader(record.NewReader, f, number)
	for err == nil {
		var in io.Reader
		in, err = r.Next()
		if err == nil {
			_, err = io.Copy(io.Discard, in)
		}
		if err == nil {
			found.validEnd = r.Offset()
		}
	}
	switch {
	case errors.Is(err, io.EOF):
		found.closed = info.Size()-found.validEnd >= trailerSize
	case errors.Is(err, record.ErrUnexpectedEOF): // torn or truncated
	case errors.Is(err, record.ErrInvalidChunk), errors.Is(err, record.ErrZeroedChunk):
		found.damaged = true
	default:
		return found, fmt.Errorf("error reading %s: %w", path, err)
	}
	return found, nil
}

// newRecordReader calls Pebble's record reader constructor, whose file number type is internal to Pebble.
func newRecordReader[N ~uint64](newReader func(io.Reader, N) *record.Reader, r io.Reader, number uint64) *record.Reader {
	return newReader(r, N(number))
}
