package rows

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A file gets about an eighth of the memory, in bytes, within these bounds. It is kept
// until nobody needs anything in it. Of the newest values half as much stays in memory,
// most of which the logs have there as well.
const (
	leastFile = 1 << 20
	mostFile  = 64 << 20
)

// mostSpares is how many files that nobody needs any more are kept to be written again: as
// many as become free at once at full speed. Their blocks need neither be freed nor found
// anew, so that a sync has nothing but data to write: sustained mail of 1 MB gains a tenth.
const mostSpares = 32

// suffix ends the name of a file, and spareSuffix that of a spare one; its number is before
// it.
const (
	suffix      = ".bulk"
	spareSuffix = ".spare"
)

func name(number uint64) string { return fmt.Sprintf("%06d%s", number, suffix) }

// Files are the files of large values in a directory. Their methods may be called from any
// goroutine; Close comes after every other call has returned.
type Files struct {
	fs   vfs.FS
	dir  string
	most int64 // bytes of a file after which it gets nothing more
	kept int   // how many full files stay open to be read again
	// stages are for writeDirect.
	stages sync.Pool

	mu     sync.Mutex // guards the rest
	files  map[uint64]*file
	newest *file // nil before the first Append
	last   uint64
	recent recent
	spares []spare
	// recycleFrom is the first file that may become a spare. Older ones predate the last Seal.
	recycleFrom uint64
	cached      bool // new files are written through the page cache: past it a write has failed
}

// spare is a file to be written again: its name and size.
type spare struct {
	name string
	size int64
}

// file is one file. It is opened when it is first needed.
type file struct {
	number uint64
	size   int64     // appended so far; guarded by Files.mu
	owed   int       // appends that are not synced yet; guarded by Files.mu
	sealed time.Time // when it stopped being the newest; guarded by Files.mu
	syncs  sharedSync

	use sync.RWMutex // held for reading while the file is used
	vfs.File
	direct *os.File // the same for appends; nil where they go through the page cache
}

func (f *file) close() (err error) {
	if f.direct != nil {
		err = f.direct.Close()
	}
	err = errors.Join(err, f.File.Close())
	f.direct, f.File = nil, nil
	return err
}

// OpenFiles finds the files of a directory, which must be there. The first Append begins
// a new one. memory is that of the node, in bytes, and kept how many full files stay open.
func OpenFiles(fs vfs.FS, dir string, memory int64, kept int) (*Files, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list large values: %w", err)
	}
	most := min(max(memory/8, leastFile), mostFile)
	f := &Files{fs: fs, dir: dir, most: most, kept: kept, files: map[uint64]*file{}, recent: recent{most: most / 2}}
	for _, n := range names {
		info, err := fs.Stat(fs.PathJoin(dir, n))
		if err != nil {
			return nil, fmt.Errorf("list large values: %w", err)
		}
		if strings.HasSuffix(n, spareSuffix) {
			f.spares = append(f.spares, spare{n, info.Size()})
			continue
		}
		number, err := strconv.ParseUint(strings.TrimSuffix(n, suffix), 10, 64)
		if err != nil || !strings.HasSuffix(n, suffix) {
			continue
		}
		f.files[number] = &file{number: number, size: info.Size(), sealed: time.Now()}
		f.last = max(f.last, number)
	}
	return f, nil
}

// Append appends values, whose XXH64 are sums. They can be read when it returns; they, and
// all that was appended before, are synced when synced returns without an error. It is
// called once, when somebody refers to the values: until then their file is not Sealed. After
// an error of either nothing is to be believed any more. The values must not be changed
// afterwards. again says that they will be read again soon: the newest of those stay in
// memory.
func (f *Files) Append(values [][]byte, sums []uint64, again bool) (refs []Ref, synced func() error, err error) {
	to, at, err := f.write(values, again)
	if err != nil {
		return nil, nil, fmt.Errorf("write large values: %w", err)
	}
	refs = make([]Ref, len(values))
	for i, v := range values {
		refs[i] = refTo(to.number, uint32(at[i]), uint32(len(v)), sums[i])
	}
	wait := to.syncs.next(func() error { return f.sync(to) })
	return refs, func() error {
		err := wait()
		f.mu.Lock()
		defer f.mu.Unlock()
		to.owed--
		if err != nil {
			return fmt.Errorf("sync large values: %w", err)
		}
		return nil
	}, nil
}

// write writes values, and tells where. What cannot be written past the page cache is
// written through it, which tells why, and so is all that comes later. That is in another
// file: one that is written in both ways may fail its syncs.
func (f *Files) write(values [][]byte, again bool) (*file, []int64, error) {
	to, at, err := f.reserve(values, again)
	if err != nil {
		return nil, nil, err
	}
	if to.direct != nil {
		if writeDirect(to.direct, values, at, &f.stages) == nil {
			return to, at, nil
		}
		f.mu.Lock()
		f.cached = true
		to.owed-- // nobody will refer to what it has of them
		f.mu.Unlock()
		if to, at, err = f.reserve(values, again); err != nil {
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

// sync syncs a file, and before it those in which something older is not synced yet: who
// has heard of the end of a later append counts on the earlier ones.
func (f *Files) sync(to *file) error {
	f.mu.Lock()
	var owed []*file
	for _, each := range f.files {
		if each.number <= to.number && each.owed > 0 {
			each.use.RLock() // so that it stays open
			owed = append(owed, each)
		}
	}
	f.mu.Unlock()
	var err error
	for _, each := range owed {
		if err == nil {
			err = each.SyncData()
		}
		each.use.RUnlock()
	}
	return err
}

// reserve finds the places of values.
func (f *Files) reserve(values [][]byte, again bool) (*file, []int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.newest == nil || f.newest.size >= f.most || f.cached && f.newest.direct != nil {
		if err := f.begin(); err != nil {
			return nil, nil, err
		}
	}
	at, end := places(values, f.newest.size, f.newest.direct != nil)
	if again {
		for i, v := range values {
			f.recent.add(placed{f.newest.number, uint32(at[i]), v})
		}
	}
	f.newest.size = end
	f.newest.owed++
	return f.newest, at, nil
}

// begin begins a new file; mu is held. The name is durable before anybody refers to
// the file.
func (f *Files) begin() error {
	if err := f.makeRoomLocked(); err != nil {
		return err
	}
	n := &file{number: f.last + 1}
	if last := len(f.spares) - 1; last >= 0 {
		// Where it cannot be had the file is a new one.
		_ = f.fs.Rename(f.fs.PathJoin(f.dir, f.spares[last].name), f.path(n.number))
		f.spares = f.spares[:last]
	}
	var err error
	if n.File, err = f.fs.OpenReadWrite(f.path(n.number), vfs.WriteCategoryUnspecified); err != nil {
		return err
	}
	dir, err := f.fs.OpenDir(f.dir)
	if err == nil {
		err = errors.Join(dir.Sync(), dir.Close())
	}
	if err != nil {
		return errors.Join(err, n.Close())
	}
	if !f.cached {
		n.direct = openDirect(n.File, f.path(n.number))
	}
	f.sealNewestLocked()
	f.last, f.files[n.number], f.newest = n.number, n, n
	return nil
}

func (f *Files) path(number uint64) string { return f.fs.PathJoin(f.dir, name(number)) }

// Read is a value, which must not be changed: it may come from memory, as it was
// appended. An error that is not ErrDamaged is the disk's.
func (f *Files) Read(r Ref) ([]byte, error) {
	f.mu.Lock()
	b, ok := f.recent.get(r)
	f.mu.Unlock()
	if ok {
		return b, nil
	}
	return f.Stored(r)
}

// forget gives up the memory of whole values that nobody is going to read.
func (f *Files) forget(values []Ref) {
	if len(values) == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range values {
		f.recent.forget(r)
	}
}

// Stored is Read for who wants to know what is on disk.
func (f *Files) Stored(r Ref) ([]byte, error) {
	from, err := f.open(FileOf(r))
	if err != nil {
		return nil, err
	}
	defer from.use.RUnlock()
	b := make([]byte, lengthOf(r))
	if n, err := from.ReadAt(b, int64(offsetOf(r))); n < len(b) {
		return nil, fmt.Errorf("%w: file %s ends early: %w", ErrDamaged, name(FileOf(r)), err)
	}
	return b, check(r, b)
}

// Whole reports whether a value is on disk as it was appended. An error is the disk's.
func (f *Files) Whole(r Ref) (bool, error) {
	_, err := f.Stored(r)
	if errors.Is(err, ErrDamaged) {
		return false, nil
	}
	return err == nil, err
}

// open finds a file and has it open for reading until its use is unlocked.
func (f *Files) open(number uint64) (*file, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	from := f.files[number]
	if from == nil {
		return nil, fmt.Errorf("%w: file %s is missing", ErrDamaged, name(number))
	}
	if from.File == nil {
		if err := f.makeRoomLocked(); err != nil {
			return nil, err
		}
		var err error
		if from.File, err = f.fs.Open(f.path(number)); err != nil {
			return nil, fmt.Errorf("open large values: %w", err)
		}
	}
	from.use.RLock() // nobody waits here: Remove locks what is not found any more
	return from, nil
}

// makeRoomLocked closes a full file that nobody uses, if many are open: a long queue has more of them
// than a process may have open.
func (f *Files) makeRoomLocked() error {
	var idle []*file
	open := 0
	for _, each := range f.files {
		if each.File == nil || each == f.newest {
			continue
		}
		if open++; each.direct != nil {
			open++
		}
		if each.owed == 0 {
			idle = append(idle, each)
		}
	}
	for _, each := range idle {
		if open < f.kept {
			return nil
		}
		if !each.use.TryLock() {
			continue
		}
		if open--; each.direct != nil {
			open--
		}
		err := each.close()
		each.use.Unlock()
		if err != nil {
			return fmt.Errorf("close large values: %w", err)
		}
	}
	return nil
}

// Size is what all files take, in bytes.
func (f *Files) Size() (total int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, each := range f.files {
		total += each.size
	}
	for _, each := range f.spares {
		total += each.size
	}
	return total
}

// Remove removes a file that nobody refers to, when those who read it have ended. It may be
// written again, under another number.
func (f *Files) Remove(number uint64) error {
	f.mu.Lock()
	gone := f.files[number]
	delete(f.files, number)
	f.mu.Unlock()
	if gone == nil {
		return nil
	}
	gone.use.Lock()
	defer gone.use.Unlock()
	var err error
	if gone.File != nil {
		err = gone.close()
	}
	if err = errors.Join(err, f.free(gone)); err != nil {
		return fmt.Errorf("remove large values: %w", err)
	}
	return nil
}

// free makes a closed file a spare one, or removes it.
func (f *Files) free(gone *file) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cached || gone.number < f.recycleFrom || len(f.spares) >= mostSpares {
		return f.fs.Remove(f.path(gone.number))
	}
	s := spare{fmt.Sprintf("%06d%s", gone.number, spareSuffix), gone.size}
	if err := f.fs.Rename(f.path(gone.number), f.fs.PathJoin(f.dir, s.name)); err != nil {
		return err
	}
	f.spares = append(f.spares, s)
	return nil
}

// Close closes the files. It syncs nothing.
func (f *Files) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var errs []error
	for _, each := range f.files {
		if each.File != nil {
			errs = append(errs, each.close())
		}
	}
	return errors.Join(errs...)
}
