package filesystem

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The footer of a blob file, whose last bytes are the same in every version:
//
//	CRC32C of the rest, masked as in LevelDB, 4 LE · offsets and formats 26 · magic 8
const (
	footerSize = 38
	footerSum  = 4
	blobMagic  = "\xf0\x9f\xaa\xb3\xf0\x9f\xa6\x80"
	maskDelta  = 0xa282ead8
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// WatchManifests returns a file system that calls synced with a MANIFEST's number and length after each of its syncs,
// on the syncing goroutine. It also refuses to open a blob file with a damaged footer: Pebble v2.1.7 detects
// that too, but panics while reporting it.
func WatchManifests(fs vfs.FS, synced func(ManifestLength)) vfs.FS { return watchingFS{fs, synced} }

type watchingFS struct {
	vfs.FS
	synced func(ManifestLength)
}

// Unwrap implements vfs.FS.
func (w watchingFS) Unwrap() vfs.FS { return w.FS }

// Create implements vfs.FS.
func (w watchingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := w.FS.Create(name, category)
	digits, ok := strings.CutPrefix(w.PathBase(name), manifestPrefix)
	if err != nil || !ok {
		return f, err
	}
	number, parseErr := strconv.ParseUint(digits, 10, 64)
	if parseErr != nil {
		return f, nil
	}
	return &manifestFile{File: f, number: number, synced: w.synced}, nil
}

// Open implements vfs.FS.
func (w watchingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := w.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, ".blob") {
		return f, err
	}
	if err := checkBlob(f); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", name, err), f.Close())
	}
	return f, nil
}

// checkBlob verifies the magic and checksum in a blob file's footer.
func checkBlob(f vfs.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() < footerSize {
		return fmt.Errorf("the file is too short (%d bytes): %w", info.Size(), ErrDamaged)
	}
	b := make([]byte, footerSize)
	if _, err := f.ReadAt(b, info.Size()-footerSize); err != nil {
		return err
	}
	sum := crc32.Checksum(b[footerSum:], castagnoli)
	if !strings.HasSuffix(string(b), blobMagic) || binary.LittleEndian.Uint32(b) != (sum>>15|sum<<17)+maskDelta {
		return fmt.Errorf("the file has no valid footer: %w", ErrDamaged)
	}
	return nil
}

// manifestFile is a MANIFEST file that tracks its length.
type manifestFile struct {
	vfs.File
	number uint64
	synced func(ManifestLength)
	bytes  atomic.Int64
}

// Write implements vfs.File.
func (m *manifestFile) Write(b []byte) (int, error) {
	n, err := m.File.Write(b)
	m.bytes.Add(int64(n))
	return n, err
}

// Sync implements vfs.File.
func (m *manifestFile) Sync() error { return m.sync(m.File.Sync) }

// SyncData implements vfs.File.
func (m *manifestFile) SyncData() error { return m.sync(m.File.SyncData) }

// sync calls the given sync function and, if it succeeds, reports the synced length.
func (m *manifestFile) sync(sync func() error) error {
	n := m.bytes.Load() // later writes may not be covered by this sync
	err := sync()
	if err == nil {
		m.synced(ManifestLength{Number: m.number, Bytes: n})
	}
	return err
}
