package statedb

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A bulk file grows to about an eighth of the node's memory, within these bounds in bytes, and is kept until
// nothing refers to it. The cache of recent values is half that size, and mostly shares memory with the logs'
// caches.
const (
	minFileSize = 1 << 20
	maxFileSize = 64 << 20
)

// maxSpares is the number of obsolete files kept for reuse: as many as become free at once under full load.
// Reuse avoids freeing and allocating blocks, so a sync writes only data. This gains 10% for sustained 1 MB
// mail.
const maxSpares = 32

// The name of a bulk file is its number followed by suffix, or by spareSuffix for a spare.
const (
	suffix      = ".bulk"
	spareSuffix = ".spare"
)

// fileName returns the name of the bulk file with the given number.
func fileName(number uint64) string { return fmt.Sprintf("%06d%s", number, suffix) }

// BulkFiles manages the bulk files in a directory. Its methods are safe for concurrent use, but Close must be
// called after all others have returned.
type BulkFiles struct {
	fs       vfs.FS
	dir      string
	sealSize int64 // sealSize is the size in bytes at which a file is sealed
	maxOpen  int   // maxOpen limits the descriptors kept open for sealed files
	// stagingBuffers holds the buffers for writeDirect.
	stagingBuffers sync.Pool

	mu         sync.Mutex // guards the rest
	files      map[uint64]*bulkFile
	newest     *bulkFile // the file being appended to, or nil
	lastNumber uint64
	recent     valueCache
	spares     []spareFile
	// recycleFrom is the first file that may become a spare. Older ones predate the last Seal.
	recycleFrom  uint64
	usePageCache bool // a direct write has failed, so new files use the page cache
}

// spareFile is an obsolete file that is kept for reuse.
type spareFile struct {
	name string
	size int64
}

// bulkFile is one bulk file. It is opened on first use.
type bulkFile struct {
	number   uint64
	size     int64     // appended so far; guarded by Files.mu
	unsynced int       // unsynced counts appends awaiting a sync; guarded by Files.mu
	sealedAt time.Time // when it stopped being the newest; guarded by Files.mu
	syncs    sharedSync
	// inherited is set for a file of an earlier process until this one has synced it.
	inherited atomic.Bool

	useMu sync.RWMutex // read-locked while the file is in use
	vfs.File
	direct *os.File // O_DIRECT descriptor for appends; nil if they use the page cache
}

// close closes both of the file's descriptors.
func (f *bulkFile) close() (err error) {
	if f.direct != nil {
		err = f.direct.Close()
	}
	err = errors.Join(err, f.File.Close())
	f.direct = nil
	f.File = nil
	return err
}

// OpenBulkFiles lists the bulk files in the existing directory dir. The first Append starts a new one. memory is
// the node's memory budget in bytes, and maxOpen limits the descriptors kept open for sealed files.
func OpenBulkFiles(fs vfs.FS, dir string, memory int64, maxOpen int) (*BulkFiles, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot list the message data files: %w", err)
	}
	sealSize := min(max(memory/8, minFileSize), maxFileSize)
	f := &BulkFiles{fs: fs, dir: dir, sealSize: sealSize, maxOpen: maxOpen, files: map[uint64]*bulkFile{}, recent: valueCache{limit: sealSize / 2}}
	for _, n := range names {
		info, err := fs.Stat(fs.PathJoin(dir, n))
		if err != nil {
			return nil, fmt.Errorf("cannot list the message data files: %w", err)
		}
		if strings.HasSuffix(n, spareSuffix) {
			f.spares = append(f.spares, spareFile{n, info.Size()})
			continue
		}
		number, err := strconv.ParseUint(strings.TrimSuffix(n, suffix), 10, 64)
		if err != nil || !strings.HasSuffix(n, suffix) {
			continue
		}
		f.files[number] = &bulkFile{number: number, size: info.Size(), sealedAt: time.Now()}
		f.files[number].inherited.Store(true)
		f.lastNumber = max(f.lastNumber, number)
	}
	return f, nil
}

// Append appends values, whose XXH64 checksums are sums. They are readable when it returns, and durable, along
// with all earlier ones, when synced returns nil. Call synced once, after recording the references; until
// then, Sealed omits their file. An error from either is fatal. The values must not be modified afterward. If
// cacheValues is true, they are cached for reading.
func (f *BulkFiles) Append(values [][]byte, sums []uint64, cacheValues bool) (refs []Ref, synced func() error, err error) {
	to, at, err := f.write(values, cacheValues)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot write a message data file: %w", err)
	}
	refs = make([]Ref, len(values))
	for i, v := range values {
		refs[i] = makeRef(to.number, uint32(at[i]), uint32(len(v)), sums[i])
	}
	wait := to.syncs.request(func() error { return f.sync(to) })
	return refs, func() error {
		err := wait()
		f.mu.Lock()
		defer f.mu.Unlock()
		to.unsynced--
		if err != nil {
			return fmt.Errorf("cannot flush a message data file to disk: %w", err)
		}
		return nil
	}, nil
}

// write writes values and returns their file and offsets. If a direct write fails, it and all later writes go
// through the page cache, which reports the real cause. They use a new file, because mixing both modes in one
// file can make syncs fail.
func (f *BulkFiles) write(values [][]byte, cacheValues bool) (*bulkFile, []int64, error) {
	to, at, err := f.reserve(values, cacheValues)
	if err != nil {
		return nil, nil, err
	}
	if to.direct != nil {
		if writeDirect(to.direct, values, at, &f.stagingBuffers) == nil {
			return to, at, nil
		}
		f.mu.Lock()
		f.usePageCache = true
		to.unsynced-- // nothing will refer to the partial write
		f.mu.Unlock()
		to, at, err = f.reserve(values, cacheValues)
		if err != nil {
			return nil, nil, err
		}
	}
	for i, v := range values {
		if _, err := to.WriteAt(v, at[i]); err != nil {
			return nil, nil, err
		}
	}
	return to, at, nil
}

// sync syncs a file and all older files with unsynced appends, because a synced append implies that all
// earlier ones are durable.
func (f *BulkFiles) sync(to *bulkFile) error {
	f.mu.Lock()
	var pending []*bulkFile
	for _, bulk := range f.files {
		if bulk.number <= to.number && bulk.unsynced > 0 {
			bulk.useMu.RLock() // keep it open
			pending = append(pending, bulk)
		}
	}
	f.mu.Unlock()
	var err error
	for _, bulk := range pending {
		if err == nil {
			err = bulk.SyncData()
		}
		bulk.useMu.RUnlock()
	}
	return err
}

// reserve allocates space for values in the newest file, starting a new one if necessary. If cacheValues is true, it
// also caches them.
func (f *BulkFiles) reserve(values [][]byte, cacheValues bool) (*bulkFile, []int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.newest == nil || f.newest.size >= f.sealSize || (f.usePageCache && f.newest.direct != nil) {
		if err := f.startFileLocked(); err != nil {
			return nil, nil, err
		}
	}
	at, end := layOutValues(values, f.newest.size, f.newest.direct != nil)
	if cacheValues {
		for i, v := range values {
			f.recent.add(locatedValue{f.newest.number, uint32(at[i]), v})
		}
	}
	f.newest.size = end
	f.newest.unsynced++
	return f.newest, at, nil
}

// startFileLocked starts a new file, reusing a spare if possible. It syncs the directory before anything can
// refer to the file.
func (f *BulkFiles) startFileLocked() error {
	if err := f.closeIdleLocked(); err != nil {
		return err
	}
	n := &bulkFile{number: f.lastNumber + 1}
	if last := len(f.spares) - 1; last >= 0 {
		// If the rename fails, a new file is created instead.
		_ = f.fs.Rename(f.fs.PathJoin(f.dir, f.spares[last].name), f.path(n.number))
		f.spares = f.spares[:last]
	}
	var err error
	n.File, err = f.fs.OpenReadWrite(f.path(n.number), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	dir, err := f.fs.OpenDir(f.dir)
	if err == nil {
		err = errors.Join(dir.Sync(), dir.Close())
	}
	if err != nil {
		return errors.Join(err, n.Close())
	}
	if !f.usePageCache {
		n.direct = openDirect(n.File, f.path(n.number))
	}
	f.sealNewestLocked()
	f.lastNumber = n.number
	f.files[n.number] = n
	f.newest = n
	return nil
}

// path returns the path of the bulk file with the given number.
func (f *BulkFiles) path(number uint64) string { return f.fs.PathJoin(f.dir, fileName(number)) }

// Read returns a value, possibly from the cache. The caller must not modify it. Any error other than
// ErrDamaged is an I/O error.
func (f *BulkFiles) Read(r Ref) ([]byte, error) {
	f.mu.Lock()
	b, ok := f.recent.get(r)
	f.mu.Unlock()
	if ok {
		return b, nil
	}
	return f.ReadFromDisk(r)
}

// evict removes whole values from the cache.
func (f *BulkFiles) evict(values []Ref) {
	if len(values) == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range values {
		f.recent.evict(r)
	}
}

// ReadFromDisk is like Read, but always reads from disk and verifies the checksum.
func (f *BulkFiles) ReadFromDisk(r Ref) ([]byte, error) {
	from, err := f.acquire(FileOf(r))
	if err != nil {
		return nil, err
	}
	defer from.useMu.RUnlock()
	b := make([]byte, lengthOf(r))
	if n, err := from.ReadAt(b, int64(offsetOf(r))); n < len(b) {
		return nil, fmt.Errorf("%w: file %s is truncated: %w", ErrDamaged, fileName(FileOf(r)), err)
	}
	return b, verifyChecksum(r, b)
}

// IsIntact reports whether a value is intact on disk. If an earlier process wrote it, it is then also durable. An error
// is an I/O error.
func (f *BulkFiles) IsIntact(r Ref) (bool, error) {
	_, err := f.ReadFromDisk(r)
	if errors.Is(err, ErrDamaged) {
		return false, nil
	}
	if err == nil {
		err = f.syncInherited(FileOf(r))
	}
	return err == nil, err
}

// syncInherited syncs a file that an earlier process wrote. If that process crashed, the file's last values may be
// readable but not yet durable.
func (f *BulkFiles) syncInherited(number uint64) error {
	from, err := f.acquire(number)
	if err != nil {
		return err
	}
	defer from.useMu.RUnlock()
	if !from.inherited.Load() {
		return nil
	}
	if err := from.SyncData(); err != nil {
		return fmt.Errorf("cannot flush a message data file to disk: %w", err)
	}
	from.inherited.Store(false)
	return nil
}

// acquire returns the file, open for reading and with its use lock read-locked. The caller must unlock it.
func (f *BulkFiles) acquire(number uint64) (*bulkFile, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	from := f.files[number]
	if from == nil {
		return nil, fmt.Errorf("%w: file %s is missing", ErrDamaged, fileName(number))
	}
	if from.File == nil {
		if err := f.closeIdleLocked(); err != nil {
			return nil, err
		}
		var err error
		from.File, err = f.fs.Open(f.path(number))
		if err != nil {
			return nil, fmt.Errorf("cannot open a message data file: %w", err)
		}
	}
	from.useMu.RLock() // never blocks: Remove locks a file only after unlisting it
	return from, nil
}

// closeIdleLocked closes unused sealed files while too many are open. A long queue has more files than the
// process has descriptors.
func (f *BulkFiles) closeIdleLocked() error {
	var idle []*bulkFile
	open := 0
	for _, bulk := range f.files {
		if bulk.File == nil || bulk == f.newest {
			continue
		}
		open++
		if bulk.direct != nil {
			open++
		}
		if bulk.unsynced == 0 {
			idle = append(idle, bulk)
		}
	}
	for _, bulk := range idle {
		if open < f.maxOpen {
			return nil
		}
		if !bulk.useMu.TryLock() {
			continue
		}
		open--
		if bulk.direct != nil {
			open--
		}
		err := bulk.close()
		bulk.useMu.Unlock()
		if err != nil {
			return fmt.Errorf("cannot close a message data file: %w", err)
		}
	}
	return nil
}

// Size returns the total size of all bulk files, including spares.
func (f *BulkFiles) Size() (total int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, bulk := range f.files {
		total += bulk.size
	}
	for _, bulk := range f.spares {
		total += bulk.size
	}
	return total
}

// Remove deletes an unreferenced file once its readers have finished. The file may be kept as a spare and
// reused under another number.
func (f *BulkFiles) Remove(number uint64) error {
	f.mu.Lock()
	obsolete := f.files[number]
	delete(f.files, number)
	f.mu.Unlock()
	if obsolete == nil {
		return nil
	}
	obsolete.useMu.Lock()
	defer obsolete.useMu.Unlock()
	var err error
	if obsolete.File != nil {
		err = obsolete.close()
	}
	err = errors.Join(err, f.recycleOrRemove(obsolete))
	if err != nil {
		return fmt.Errorf("cannot remove a message data file: %w", err)
	}
	return nil
}

// recycleOrRemove keeps a closed file as a spare, or deletes it.
func (f *BulkFiles) recycleOrRemove(obsolete *bulkFile) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.usePageCache || obsolete.number < f.recycleFrom || len(f.spares) >= maxSpares {
		return f.fs.Remove(f.path(obsolete.number))
	}
	s := spareFile{fmt.Sprintf("%06d%s", obsolete.number, spareSuffix), obsolete.size}
	if err := f.fs.Rename(f.path(obsolete.number), f.fs.PathJoin(f.dir, s.name)); err != nil {
		return err
	}
	f.spares = append(f.spares, s)
	return nil
}

// Close closes the files. It syncs nothing.
func (f *BulkFiles) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var errs []error
	for _, bulk := range f.files {
		if bulk.File != nil {
			errs = append(errs, bulk.close())
		}
	}
	return errors.Join(errs...)
}
