package statedb

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func open(t testing.TB, fs vfs.FS) *BulkFiles {
	t.Helper()
	root, err := fs.OpenDir("")
	if err == nil {
		err = errors.Join(fs.MkdirAll("bulk", 0o700), root.Sync(), root.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	f, err := OpenBulkFiles(fs, "bulk", 0, 1000)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func put(t testing.TB, f *BulkFiles, values ...[]byte) []Ref {
	t.Helper()
	refs, synced, err := appendTo(f, values...)
	if err == nil {
		err = synced()
	}
	if err != nil {
		t.Fatal(err)
	}
	return refs
}

func appendTo(f *BulkFiles, values ...[]byte) ([]Ref, func() error, error) {
	return f.Append(values, sumsOf(values), true)
}

func sumsOf(values [][]byte) (sums []uint64) {
	for _, v := range values {
		sums = append(sums, xxhash.Sum64(v))
	}
	return sums
}

// hold waits for the running sync to end and prevents any further ones.
func hold(t *sharedSync) {
	for {
		t.mu.Lock()
		idle := !t.running
		t.running = true
		t.mu.Unlock()
		if idle {
			return
		}
		runtime.Gosched()
	}
}

func value(n int, b byte) []byte { return bytes.Repeat([]byte{b}, n) }

func TestValuesRoundTrip(t *testing.T) {
	fs := vfs.NewMem()
	f := open(t, fs)
	refs := put(t, f, value(10, 'a'), nil, value(5000, 'b'))
	for range 2 {
		for i, want := range [][]byte{value(10, 'a'), nil, value(5000, 'b')} {
			if got, err := f.Read(refs[i]); err != nil || !bytes.Equal(got, want) {
				t.Errorf("value %d: Read returned %d bytes, %v, want the original value", i, len(got), err)
			}
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		f = open(t, fs)
	}
	if next := put(t, f, []byte("c"))[0]; FileOf(next) <= FileOf(refs[0]) {
		t.Errorf("an append after reopening went to an old file: %v", next)
	}
	if full := sealedNumbers(f); !slices.Equal(full, []uint64{1}) {
		t.Errorf("sealed files = %v, want [1]", full)
	}
	if err := errors.Join(f.Remove(1), f.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := open(t, fs).Read(refs[0]); !errors.Is(err, ErrDamaged) {
		t.Errorf("Read from a removed file = %v, want ErrDamaged", err)
	}
}

// Read serves the newest values from the cache, whereas IsIntact always checks the disk.
func TestNewestValuesAreCached(t *testing.T) {
	fs := vfs.NewMem()
	f := open(t, fs)
	old := put(t, f, value(10, 'a'), value(100, 'b'))
	file, err := fs.OpenReadWrite(f.path(1), vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = file.WriteAt([]byte("damage"), 50)
	}
	if err = errors.Join(err, file.Close()); err != nil {
		t.Fatal(err)
	}
	if got, err := f.Read(old[1]); err != nil || !bytes.Equal(got, value(100, 'b')) {
		t.Errorf("Read of a cached value = %q, %v, want the original value", got, err)
	}
	if whole, err := f.IsIntact(old[1]); whole || err != nil {
		t.Errorf("Whole of a damaged value = %v, %v, want false, nil", whole, err)
	}
	next := put(t, f, value(minFileSize/2-50, 'c'))
	if _, err := f.Read(old[1]); !errors.Is(err, ErrDamaged) {
		t.Errorf("Read after %d newer bytes = %v, want ErrDamaged from disk", minFileSize/2, err)
	}
	if got, err := f.Read(next[0]); err != nil || len(got) != minFileSize/2-50 || f.recent.bytes > minFileSize/2 {
		t.Errorf("Read returned %d bytes with %d cached (%v), want the whole value and a cache within its limit", len(got), f.recent.bytes, err)
	}
}

// Synced values survive a power failure. Unsynced ones are intact or reported as damaged, but never wrong.
func TestPowerLossNeverYieldsWrongValue(t *testing.T) {
	fs := vfs.NewCrashableMem()
	f := open(t, fs)
	synced := put(t, f, value(9000, 'a'))
	hold(&f.newest.syncs)
	refs, _, err := appendTo(f, value(9000, 'b'), value(9000, 'c'))
	if err != nil {
		t.Fatal(err)
	}
	lost := 0
	for seed := range uint64(40) {
		after := open(t, fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(seed, 0))}))
		if got, err := after.Read(synced[0]); err != nil || !bytes.Equal(got, value(9000, 'a')) {
			t.Fatalf("Read of a synced value returned %d bytes, %v, want it intact", len(got), err)
		}
		for i, ref := range refs {
			got, err := after.Read(ref)
			if errors.Is(err, ErrDamaged) {
				lost++
			} else if err != nil || !bytes.Equal(got, value(9000, "bc"[i])) {
				t.Fatalf("unsynced value %d: Read returned %d bytes, %v, want it intact or ErrDamaged", i, len(got), err)
			}
		}
	}
	if lost == 0 {
		t.Error("no crash lost a value, so the test covers nothing")
	}
}

// A file is not reported as sealed while an append to it may still be unreferenced.
func TestSealedOmitsUnsyncedFiles(t *testing.T) {
	f := open(t, vfs.NewMem())
	big := value(minFileSize, 'x')
	_, synced, err := appendTo(f, big)
	if err != nil {
		t.Fatal(err)
	}
	put(t, f, []byte("in the next file"))
	if full := sealedNumbers(f); len(full) != 0 {
		t.Errorf("sealed files = %v during a pending append, want none", full)
	}
	if err := synced(); err != nil {
		t.Fatal(err)
	}
	if full := sealedNumbers(f); !slices.Equal(full, []uint64{1}) {
		t.Errorf("sealed files = %v, want [1]", full)
	}
}

// Syncing a value also makes the earlier values in the previous file durable.
func TestSyncCoversEarlierFiles(t *testing.T) {
	fs := vfs.NewCrashableMem()
	f := open(t, fs)
	put(t, f, []byte("first"))
	hold(&f.newest.syncs)
	refs, _, err := appendTo(f, value(minFileSize, 'x'))
	if err != nil {
		t.Fatal(err)
	}
	if next := put(t, f, []byte("next"))[0]; FileOf(next) == FileOf(refs[0]) {
		t.Fatal("the append did not start a new file")
	}
	if whole, err := open(t, fs.CrashClone(vfs.CrashCloneCfg{})).IsIntact(refs[0]); !whole || err != nil {
		t.Errorf("Whole of the earlier value = %v, %v, want true, nil", whole, err)
	}
}

func TestSyncsAreShared(t *testing.T) {
	var syncs sharedSync
	started, end := make(chan int), make(chan error)
	n := 0
	sync := func() error {
		n++
		started <- n
		return <-end
	}
	failed := errors.New("broken")
	first := syncs.request(sync)
	<-started
	// These requests arrive during the first sync, which may not cover their writes.
	second, third := syncs.request(sync), syncs.request(sync)
	end <- nil
	if err := first(); err != nil {
		t.Error(err)
	}
	<-started
	end <- failed
	if err := errors.Join(second(), third()); n != 2 || !errors.Is(err, failed) {
		t.Errorf("got %d syncs and %v, want 2 syncs and the second one's error", n, err)
	}
}

func TestSliceRefAcceptsOnlySubslices(t *testing.T) {
	f := open(t, vfs.NewMem())
	whole := []byte("0123456789")
	ref := put(t, f, whole)[0]
	for _, piece := range [][]byte{whole, whole[3:5], whole[9:], whole[2:6][1:], whole[3:5:5]} {
		r, ok := sliceRef(ref, whole, piece)
		if got, err := f.ReadFromDisk(r); !ok || err != nil || !bytes.Equal(got, piece) {
			t.Errorf("slice %q was read back as %q (ok %v, error %v)", piece, got, ok, err)
		}
	}
	for _, other := range [][]byte{nil, whole[2:2], []byte("3"), bytes.Clone(whole)} {
		if r, ok := sliceRef(ref, whole, other); ok {
			t.Errorf("sliceRef(%q) = %v, want false for a non-subslice", other, r)
		}
	}
}

func TestTagParsesOnlyItsOwnReferences(t *testing.T) {
	m := refTag{1, 2, 3}
	r := makeRef(7, 8, 9, 10)
	held := m.reference(r)
	if got, ok := m.parse(held); !ok || got != r {
		t.Errorf("parse = %v, %v, want the original reference", got, ok)
	}
	for _, other := range [][]byte{nil, held[1:], append(held, 0), refTag{}.reference(r)} {
		if _, ok := m.parse(other); ok {
			t.Errorf("parse accepted %x as a reference", other)
		}
	}
}

// All reads in progress at some moment have ended two epochs later.
func TestReadersEndWithinTwoEpochs(t *testing.T) {
	var p Readers
	var reading sync.WaitGroup
	var mu sync.Mutex
	removed, current := map[int]bool{}, 0
	var done atomic.Bool
	for range 4 {
		reading.Go(func() {
			for !done.Load() {
				epoch := p.Enter()
				mu.Lock()
				seen := current
				mu.Unlock()
				for range 3 {
					mu.Lock()
					if removed[seen] {
						t.Errorf("version %d was removed while it was being read", seen)
					}
					mu.Unlock()
				}
				p.Leave(epoch)
			}
		})
	}
	old, since := -1, uint64(0)
	for n := 0; len(removed) < 100; n++ {
		mu.Lock()
		if old < 0 { // readers that start from now on do not see it
			old, current = current, n+1
			since = p.Epoch()
		}
		if p.Epoch() >= since+2 {
			removed[old] = true
			old = -1
		}
		mu.Unlock()
	}
	done.Store(true)
	reading.Wait()
}

// Values read back intact after direct and buffered writes, at any memory alignment.
func TestDirectAndBufferedWritesRoundTrip(t *testing.T) {
	dir := t.TempDir()
	f, err := OpenBulkFiles(vfs.Default, dir, 0, 1000)
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(1, 2))
	memory := make([]byte, 1<<20)
	for i := range memory {
		memory[i] = byte(random.Uint32())
	}
	passed := false
	var failed *bulkFile
	appended := map[Ref][]byte{}
	for n := range 200 {
		var values [][]byte
		for range 1 + random.IntN(3) {
			length := random.IntN(1 << (6 + random.IntN(13)))
			from := random.IntN(len(memory) - length)
			values = append(values, memory[from:][:length])
		}
		for i, ref := range put(t, f, values...) {
			appended[ref] = values[i]
		}
		passed = passed || f.newest.direct != nil
		if n == 150 && f.newest.direct != nil { // make direct writes fail, as a full disk would
			failed = f.newest
			_ = failed.direct.Close()
		}
	}
	if f.newest.direct != nil || f.newest == failed {
		t.Error("direct writes or their file are still in use after a failure")
	}
	if failed != nil && failed.unsynced != 0 {
		t.Errorf("the failed file has %d unsynced appends, want 0 so that it can be removed", failed.unsynced)
	}
	for ref, want := range appended {
		if got, err := f.ReadFromDisk(ref); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("Stored returned %d bytes, want the original %d: %v", len(got), len(want), err)
		}
	}
	if !passed {
		t.Skipf("the file system of %s has no direct writes", dir)
	}
}

// An obsolete file is reused under a new number. Its old contents are never returned as a value, even if power
// fails before the new ones are synced.
func TestSpareFilesAreReused(t *testing.T) {
	fs := vfs.NewCrashableMem()
	f := open(t, fs)
	old := put(t, f, value(minFileSize, 'a'))
	put(t, f, value(minFileSize, 'b'))
	if err := f.Remove(1); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	f = open(t, fs)
	size := f.Size()
	again := put(t, f, value(9000, 'c'))
	if got := f.Size(); got >= size {
		t.Errorf("Size() went from %d to %d: the spare file was not used", size, got)
	}
	hold(&f.newest.syncs)
	lost, _, err := appendTo(f, value(9000, 'd'))
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(20) {
		after := open(t, fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(seed, 0))}))
		if got, err := after.Read(again[0]); err != nil || !bytes.Equal(got, value(9000, 'c')) {
			t.Fatalf("Read of a synced value returned %d bytes, %v, want it intact", len(got), err)
		}
		if _, err := after.Read(old[0]); !errors.Is(err, ErrDamaged) {
			t.Fatalf("Read of a removed value = %v, want ErrDamaged", err)
		}
		if got, err := after.Read(lost[0]); !errors.Is(err, ErrDamaged) && !bytes.Equal(got, value(9000, 'd')) {
			t.Fatalf("Read of an unsynced value returned %d bytes, %v, want it intact or ErrDamaged", len(got), err)
		}
	}
}

// At most maxSpares obsolete files are kept.
func TestSpareFilesAreLimited(t *testing.T) {
	fs := vfs.NewMem()
	f := open(t, fs)
	for range maxSpares + 3 {
		put(t, f, value(minFileSize, 'a'))
	}
	for _, number := range sealedNumbers(f) {
		if err := f.Remove(number); err != nil {
			t.Fatal(err)
		}
	}
	if names, err := fs.List("bulk"); err != nil || len(names) != maxSpares+1 {
		t.Errorf("the directory has %d files (%v), want maxSpares+1", len(names), err)
	}
}

// Only a few files stay open, since a long queue has more than the process has descriptors.
func TestOpenFilesAreLimited(t *testing.T) {
	f := open(t, vfs.NewMem())
	f.maxOpen = 4
	var refs []Ref
	for i := range 20 {
		refs = append(refs, put(t, f, value(minFileSize, byte('a'+i)))...)
	}
	count := func() (n int) {
		f.mu.Lock()
		defer f.mu.Unlock()
		for _, each := range f.files {
			if each.File != nil {
				n++
			}
		}
		return n
	}
	if n := count(); n > f.maxOpen+1 {
		t.Errorf("%d files are open after appends, want at most 5", n)
	}
	pending, synced, err := appendTo(f, value(minFileSize, 'z'))
	if err != nil {
		t.Fatal(err)
	}
	put(t, f, []byte("in another file"))
	var reading sync.WaitGroup
	for range 4 {
		reading.Go(func() {
			for i, r := range refs {
				if got, err := f.ReadFromDisk(r); err != nil || !bytes.Equal(got, value(minFileSize, byte('a'+i))) {
					t.Errorf("value %d: Stored returned %d bytes, %v, want the original value", i, len(got), err)
				}
			}
		})
	}
	reading.Wait()
	if n := count(); n > f.maxOpen+1+4 { // plus one per reader
		t.Errorf("%d files are open after reading, want at most 9", n)
	}
	if err := synced(); err != nil {
		t.Errorf("the sync of a pending append failed: %v", err)
	}
	if whole, err := f.IsIntact(pending[0]); !whole || err != nil {
		t.Errorf("Whole of the pending append = %v, %v, want true, nil", whole, err)
	}
}

func sealedNumbers(f *BulkFiles) (numbers []uint64) {
	for _, file := range f.Sealed() {
		numbers = append(numbers, file.Number)
	}
	return numbers
}

// After a process crash, unsynced data is readable from the page cache. The log keeps the entries whose data is whole,
// so that data must survive a later power failure.
func TestWholeValueSurvivesPowerFailure(t *testing.T) {
	fs := vfs.NewCrashableMem()
	crashed := open(t, fs)
	values := [][]byte{bytes.Repeat([]byte("x"), 100_000)}
	to, at, err := crashed.write(values, false)
	if err = errors.Join(err, crashed.Close()); err != nil {
		t.Fatal(err)
	}
	ref := makeRef(to.number, uint32(at[0]), uint32(len(values[0])), sumsOf(values)[0])
	for _, failure := range []string{"process crash", "power failure"} {
		f := open(t, fs)
		whole, err := f.IsIntact(ref)
		if err = errors.Join(err, f.Close()); err != nil || !whole {
			t.Errorf("after the %s: Whole() = %v, %v; want true", failure, whole, err)
		}
		fs = fs.CrashClone(vfs.CrashCloneCfg{})
	}
}
