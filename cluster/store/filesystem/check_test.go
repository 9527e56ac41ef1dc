package filesystem

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/cockroachdb/pebble/v2/wal"
)

// quiet is a Pebble logger that discards messages and panics on Fatalf.
type quiet struct{}

func (quiet) Infof(string, ...any)  {}
func (quiet) Errorf(string, ...any) {}
func (quiet) Fatalf(format string, args ...any) {
	panic(fmt.Sprintf(format, args...))
}

// crashed returns the files of a crashed Pebble database, with a MANIFEST of several edits and unflushed WALs,
// and its Expected values.
func crashed(t *testing.T) (*vfs.MemFS, Expected) {
	t.Helper()
	mem := vfs.NewCrashableMem()
	var mu sync.Mutex
	var known Expected
	var full atomic.Bool
	stop := make(chan struct{})
	fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if full.Load() && op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
			<-stop // block all flushes
		}
		return nil
	}))
	start := func() *pebble.DB {
		created := false
		db, err := pebble.Open("db", &pebble.Options{
			FS: WatchManifests(fs, func(l ManifestLength) {
				mu.Lock()
				defer mu.Unlock()
				known.Manifest = l
			}),
			FormatMajorVersion: pebble.FormatNewest,
			MemTableSize:       64 << 10,
			Logger:             quiet{},
			EventListener: &pebble.EventListener{
				WALCreated: func(i pebble.WALCreateInfo) {
					mu.Lock()
					defer mu.Unlock()
					if !created {
						created, known.WAL = true, uint64(i.FileNum)
					}
				},
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		return db
	}
	for range 2 { // the very first WAL has an older format
		db := start()
		write(t, db, 5)
		if err := errors.Join(db.Flush(), db.Close()); err != nil {
			t.Fatal(err)
		}
	}
	db := start()
	full.Store(true)
	write(t, db, 40)
	clone := mem.CrashClone(vfs.CrashCloneCfg{})
	mu.Lock()
	at := known
	mu.Unlock()
	close(stop)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	return clone, at
}

func write(t *testing.T, db *pebble.DB, n int) {
	t.Helper()
	for i := range n {
		if err := db.Set(fmt.Appendf(nil, "%d", i), make([]byte, 2000), pebble.Sync); err != nil {
			t.Fatal(err)
		}
	}
}

// files returns the sorted paths with the given prefix and suffix.
func files(t *testing.T, fs vfs.FS, prefix, suffix string) (paths []string) {
	t.Helper()
	names, err := fs.List("db")
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	for _, n := range names {
		if strings.HasPrefix(n, prefix) && strings.HasSuffix(n, suffix) {
			paths = append(paths, "db/"+n)
		}
	}
	return paths
}

func content(t *testing.T, fs vfs.FS, path string) []byte {
	t.Helper()
	f, err := fs.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(f)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return b
}

func replace(t *testing.T, fs vfs.FS, path string, b []byte) {
	t.Helper()
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.Write(bytes.Clone(b))
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// Damage to any byte of a MANIFEST within its synced length is detected. A torn tail beyond it is ignored.
func TestCheckDetectsDamagedManifest(t *testing.T) {
	fs, known := crashed(t)
	path := slices.Max(files(t, fs, "MANIFEST-", ""))
	valid := content(t, fs, path)
	if known.Manifest.Bytes != int64(len(valid)) {
		t.Fatalf("%d bytes were synced of %d", known.Manifest.Bytes, len(valid))
	}
	check := func(desc string, b []byte, refused bool) {
		t.Helper()
		replace(t, fs, path, b)
		switch err := Check(fs, "db", known); {
		case !refused && err != nil:
			t.Errorf("%s: Check = %v, want nil", desc, err)
		case refused && (!errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), path)):
			t.Errorf("%s: Check = %v, want ErrDamaged with the path", desc, err)
		}
	}
	check("whole", valid, false)
	for i := range valid {
		b := bytes.Clone(valid)
		b[i] ^= 0x20
		check(fmt.Sprintf("byte %d changed", i), b, true)
		check(fmt.Sprintf("cut at %d", i), valid[:i], true)
	}
	check("torn behind it", append(bytes.Clone(valid), valid[:40]...), false)
	check("torn behind it", append(bytes.Clone(valid), 1, 2, 3), false)
	known.Manifest.Number-- // the node crashed before recording the new MANIFEST
	check("newer than known", valid[:len(valid)-1], false)
	check("newer than known, without a beginning", valid[:9], true)
}

// A closed WAL must be intact and have its trailer. The newest one may be truncated.
func TestCheckDetectsDamagedWAL(t *testing.T) {
	fs, known := crashed(t)
	// Pebble deletes flushed WALs in the background, so one from before the last start may be
	// left. It is never replayed, and Check ignores it.
	wals := slices.DeleteFunc(files(t, fs, "", ".log"), func(path string) bool {
		number, _, _ := wal.ParseLogFilename(fs.PathBase(path))
		return uint64(number) < known.WAL
	})
	if len(wals) < 2 {
		t.Fatalf("WALs are %q, want at least 2", wals)
	}
	check := func() error { return Check(fs, "db", known) }
	if err := check(); err != nil {
		t.Fatal(err)
	}
	named := func(desc, path string) {
		t.Helper()
		if err := check(); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: Check = %v, want ErrDamaged with the path", desc, err)
		}
	}
	older, newest := wals[0], wals[len(wals)-1]
	valid := content(t, fs, older)
	for _, n := range []int{0, 1, 100, 32 << 10, len(valid) / 2, len(valid) - 1, len(valid) - 12} {
		if n < len(valid) {
			replace(t, fs, older, valid[:n])
			named(fmt.Sprintf("older cut at %d of %d", n, len(valid)), older)
		}
	}
	for _, at := range []int{5, 30, len(valid) / 2} {
		b := bytes.Clone(valid)
		b[at] ^= 1
		replace(t, fs, older, b)
		named(fmt.Sprintf("older changed at %d", at), older)
	}
	known.WAL++ // the damaged WAL is now flushed and only awaits deletion
	if err := check(); err != nil {
		t.Errorf("Check with a damaged obsolete WAL = %v, want nil", err)
	}
	known.WAL--
	replace(t, fs, older, valid)
	valid = content(t, fs, newest)
	for n := 0; n < len(valid); n += 97 {
		replace(t, fs, newest, valid[:n])
		if err := check(); err != nil {
			t.Fatalf("Check with the newest WAL truncated at %d = %v, want nil", n, err)
		}
	}
}

// A blob file with a damaged footer cannot be opened.
func TestWatchRejectsDamagedBlobFooter(t *testing.T) {
	mem := vfs.NewMem()
	o := &pebble.Options{FS: mem, FormatMajorVersion: pebble.FormatNewest, Logger: quiet{}}
	o.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		return pebble.ValueSeparationPolicy{Enabled: true, MinimumSize: 100, MaxBlobReferenceDepth: 10}
	}
	db, err := pebble.Open("db", o)
	if err != nil {
		t.Fatal(err)
	}
	write(t, db, 5)
	if err := errors.Join(db.Flush(), db.Close()); err != nil {
		t.Fatal(err)
	}
	blobs := files(t, mem, "", ".blob")
	if len(blobs) == 0 {
		t.Fatal("there is no blob file")
	}
	fs := WatchManifests(mem, func(ManifestLength) {})
	open := func() error {
		f, err := fs.Open(blobs[0])
		if err != nil {
			return err
		}
		return f.Close()
	}
	if err := open(); err != nil {
		t.Fatal(err)
	}
	valid := content(t, mem, blobs[0])
	for i := range footerSize {
		b := bytes.Clone(valid)
		b[len(b)-1-i] ^= 8
		replace(t, mem, blobs[0], b)
		if err := open(); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), blobs[0]) {
			t.Errorf("Open with byte %d from the end changed = %v, want ErrDamaged with the path", i, err)
		}
		replace(t, mem, blobs[0], valid[:i])
		if err := open(); !errors.Is(err, ErrDamaged) {
			t.Errorf("Open of a %d-byte blob file = %v, want ErrDamaged", i, err)
		}
	}
}

func TestCheckDistinguishesNewFromEmptiedStore(t *testing.T) {
	fs := vfs.NewMem()
	if err := fs.MkdirAll("db", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Check(fs, "db", Expected{}); err != nil {
		t.Error(err)
	}
	if err := Check(fs, "db", Expected{Manifest: ManifestLength{Number: 3, Bytes: 9}}); !errors.Is(err, ErrDamaged) {
		t.Errorf("Check of an emptied store = %v, want ErrDamaged", err)
	}
}
