package rows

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

func open(t testing.TB, fs vfs.FS) *Files {
	t.Helper()
	root, err := fs.OpenDir("")
	if err == nil {
		err = errors.Join(fs.MkdirAll("bulk", 0o700), root.Sync(), root.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	f, err := OpenFiles(fs, "bulk", 0, 1000)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func put(t testing.TB, f *Files, values ...[]byte) []Ref {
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

func appendTo(f *Files, values ...[]byte) ([]Ref, func() error, error) {
	return f.Append(values, sumsOf(values), true)
}

func sumsOf(values [][]byte) (sums []uint64) {
	for _, v := range values {
		sums = append(sums, xxhash.Sum64(v))
	}
	return sums
}

// hold has nobody sync from now on, when the last sync has ended.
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

func TestValuesAreReadAsTheyWere(t *testing.T) {
	fs := vfs.NewMem()
	f := open(t, fs)
	refs := put(t, f, value(10, 'a'), nil, value(5000, 'b'))
	for range 2 {
		for i, want := range [][]byte{value(10, 'a'), nil, value(5000, 'b')} {
			if got, err := f.Read(refs[i]); err != nil || !bytes.Equal(got, want) {
				t.Errorf("value %d: %d bytes, %v", i, len(got), err)
			}
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		f = open(t, fs)
	}
	if next := put(t, f, []byte("c"))[0]; FileOf(next) <= FileOf(refs[0]) {
		t.Errorf("a file of before is written again: %v", next)
	}
	if full := sealedNumbers(f); !slices.Equal(full, []uint64{1}) {
		t.Errorf("full are %v", full)
	}
	if err := errors.Join(f.Remove(1), f.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := open(t, fs).Read(refs[0]); !errors.Is(err, ErrDamaged) {
		t.Errorf("a value of a file that is gone: %v", err)
	}
}

// The newest values are in memory. What is on disk is told from there alone.
func TestTheNewestValuesAreInMemory(t *testing.T) {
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
		t.Errorf("%q, %v", got, err)
	}
	if whole, err := f.Whole(old[1]); whole || err != nil {
		t.Errorf("whole %v, %v", whole, err)
	}
	next := put(t, f, value(minFileSize/2-50, 'c'))
	if _, err := f.Read(old[1]); !errors.Is(err, ErrDamaged) {
		t.Errorf("it is in memory behind %d bytes: %v", minFileSize/2, err)
	}
	if got, err := f.Read(next[0]); err != nil || len(got) != minFileSize/2-50 || f.recent.bytes > minFileSize/2 {
		t.Errorf("%d bytes of %d, %v", len(got), f.recent.bytes, err)
	}
}

// What was synced survives; what was not is there or damaged, and never another value.
func TestPowerLoss(t *testing.T) {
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
			t.Fatalf("what was synced: %d bytes, %v", len(got), err)
		}
		for i, ref := range refs {
			got, err := after.Read(ref)
			if errors.Is(err, ErrDamaged) {
				lost++
			} else if err != nil || !bytes.Equal(got, value(9000, "bc"[i])) {
				t.Fatalf("value %d: %d bytes, %v", i, len(got), err)
			}
		}
	}
	if lost == 0 {
		t.Error("nothing was lost: the test shows nothing")
	}
}

// Nothing is removed that somebody has just appended and not referred to yet.
func TestAFileIsFullWhenAllIsSynced(t *testing.T) {
	f := open(t, vfs.NewMem())
	big := value(minFileSize, 'x')
	_, synced, err := appendTo(f, big)
	if err != nil {
		t.Fatal(err)
	}
	put(t, f, []byte("in the next file"))
	if full := sealedNumbers(f); len(full) != 0 {
		t.Errorf("full are %v while somebody waits", full)
	}
	if err := synced(); err != nil {
		t.Fatal(err)
	}
	if full := sealedNumbers(f); !slices.Equal(full, []uint64{1}) {
		t.Errorf("full are %v", full)
	}
}

// What follows in the next file is not on disk before what comes before it.
func TestTheOrderHoldsAcrossFiles(t *testing.T) {
	fs := vfs.NewCrashableMem()
	f := open(t, fs)
	put(t, f, []byte("first"))
	hold(&f.newest.syncs)
	refs, _, err := appendTo(f, value(minFileSize, 'x'))
	if err != nil {
		t.Fatal(err)
	}
	if next := put(t, f, []byte("next"))[0]; FileOf(next) == FileOf(refs[0]) {
		t.Fatal("there is no next file")
	}
	if whole, err := open(t, fs.CrashClone(vfs.CrashCloneCfg{})).Whole(refs[0]); !whole || err != nil {
		t.Errorf("whole %v, %v", whole, err)
	}
}

func TestSyncsAreShared(t *testing.T) {
	var syncs sharedSync
	begun, end := make(chan int), make(chan error)
	n := 0
	sync := func() error {
		n++
		begun <- n
		return <-end
	}
	failed := errors.New("broken")
	first := syncs.request(sync)
	<-begun
	// These ask while the first is under way, which may not have what they have written.
	second, third := syncs.request(sync), syncs.request(sync)
	end <- nil
	if err := first(); err != nil {
		t.Error(err)
	}
	<-begun
	end <- failed
	if err := errors.Join(second(), third()); n != 2 || !errors.Is(err, failed) {
		t.Errorf("%d syncs, %v", n, err)
	}
}

func TestPieces(t *testing.T) {
	f := open(t, vfs.NewMem())
	whole := []byte("0123456789")
	ref := put(t, f, whole)[0]
	for _, piece := range [][]byte{whole, whole[3:5], whole[9:], whole[2:6][1:], whole[3:5:5]} {
		r, ok := sliceRef(ref, whole, piece)
		if got, err := f.Stored(r); !ok || err != nil || !bytes.Equal(got, piece) {
			t.Errorf("piece %q: %q, %v, %v", piece, got, ok, err)
		}
	}
	for _, other := range [][]byte{nil, whole[2:2], []byte("3"), bytes.Clone(whole)} {
		if r, ok := sliceRef(ref, whole, other); ok {
			t.Errorf("%q is at %v", other, r)
		}
	}
}

func TestForms(t *testing.T) {
	m := tag{1, 2, 3}
	r := makeRef(7, 8, 9, 10)
	held := m.reference(r)
	if got, ok := m.parse(held); !ok || got != r {
		t.Errorf("%v, %v", got, ok)
	}
	for _, other := range [][]byte{nil, held[1:], append(held, 0), tag{}.reference(r)} {
		if _, ok := m.parse(other); ok {
			t.Errorf("%x is a reference", other)
		}
	}
}

// Whoever may have read before a moment has ended when the epoch is two later.
func TestPins(t *testing.T) {
	var p Readers
	var reading sync.WaitGroup
	var mu sync.Mutex
	gone, current := map[int]bool{}, 0
	var over atomic.Bool
	for range 4 {
		reading.Go(func() {
			for !over.Load() {
				epoch := p.Enter()
				mu.Lock()
				seen := current
				mu.Unlock()
				for range 3 {
					mu.Lock()
					if gone[seen] {
						t.Errorf("%d went while it was read", seen)
					}
					mu.Unlock()
				}
				p.Leave(epoch)
			}
		})
	}
	old, since := -1, uint64(0)
	for n := 0; len(gone) < 100; n++ {
		mu.Lock()
		if old < 0 { // nobody who begins from here on sees it
			old, current = current, n+1
			since = p.Epoch()
		}
		if p.Epoch() >= since+2 {
			gone[old] = true
			old = -1
		}
		mu.Unlock()
	}
	over.Store(true)
	reading.Wait()
}

// Past the page cache and through it values are what they were, wherever they lie in memory.
func TestValuesOnADisk(t *testing.T) {
	dir := t.TempDir()
	f, err := OpenFiles(vfs.Default, dir, 0, 1000)
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(1, 2))
	memory := make([]byte, 1<<20)
	for i := range memory {
		memory[i] = byte(random.Uint32())
	}
	passed := false
	var failed *file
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
		if n == 150 && f.newest.direct != nil { // as a full disk would
			failed = f.newest
			_ = failed.direct.Close()
		}
	}
	if f.newest.direct != nil || f.newest == failed {
		t.Error("what failed once is tried again, or its file is written in both ways")
	}
	if failed != nil && failed.unsynced != 0 {
		t.Errorf("%d appends are owed for ever, and their file never goes", failed.unsynced)
	}
	for ref, want := range appended {
		if got, err := f.Stored(ref); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes of %d, %v", len(got), len(want), err)
		}
	}
	if !passed {
		t.Skipf("the file system of %s has no direct writes", dir)
	}
}

// A file that nobody needs any more is written again under another number. What it had is
// nobody's value, also where the power fails before the new one is synced.
func TestFilesAreWrittenAgain(t *testing.T) {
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
		t.Errorf("%d bytes are %d: the spare file was not used", size, got)
	}
	hold(&f.newest.syncs)
	lost, _, err := appendTo(f, value(9000, 'd'))
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(20) {
		after := open(t, fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(seed, 0))}))
		if got, err := after.Read(again[0]); err != nil || !bytes.Equal(got, value(9000, 'c')) {
			t.Fatalf("what was synced: %d bytes, %v", len(got), err)
		}
		if _, err := after.Read(old[0]); !errors.Is(err, ErrDamaged) {
			t.Fatalf("what was removed: %v", err)
		}
		if got, err := after.Read(lost[0]); !errors.Is(err, ErrDamaged) && !bytes.Equal(got, value(9000, 'd')) {
			t.Fatalf("what was not synced: %d bytes, %v", len(got), err)
		}
	}
}

// No more files are kept than become free at once.
func TestFewFilesAreSpare(t *testing.T) {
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
		t.Errorf("%d files, %v", len(names), err)
	}
}

// A long queue has more files than a process may have open.
func TestFewFilesStayOpen(t *testing.T) {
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
		t.Errorf("%d are open after appends", n)
	}
	owed, synced, err := appendTo(f, value(minFileSize, 'z'))
	if err != nil {
		t.Fatal(err)
	}
	put(t, f, []byte("in another file"))
	var reading sync.WaitGroup
	for range 4 {
		reading.Go(func() {
			for i, r := range refs {
				if got, err := f.Stored(r); err != nil || !bytes.Equal(got, value(minFileSize, byte('a'+i))) {
					t.Errorf("value %d: %d bytes, %v", i, len(got), err)
				}
			}
		})
	}
	reading.Wait()
	if n := count(); n > f.maxOpen+1+4 { // readers have theirs
		t.Errorf("%d are open after reading", n)
	}
	if err := synced(); err != nil {
		t.Errorf("a file is closed before it is synced: %v", err)
	}
	if whole, err := f.Whole(owed[0]); !whole || err != nil {
		t.Errorf("whole %v, %v", whole, err)
	}
}

func sealedNumbers(f *Files) (numbers []uint64) {
	for _, file := range f.Sealed() {
		numbers = append(numbers, file.Number)
	}
	return numbers
}
