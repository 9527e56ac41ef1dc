package store

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"quorumta/internal/testenv"
)

// image holds the contents of a store's files, by path.
type image map[string][]byte

// imageOf adds all files under dir to an image.
func imageOf(t testing.TB, fs vfs.FS, dir string, into image) image {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		p := path.Join(dir, name)
		info, err := fs.Stat(p)
		if err != nil {
			t.Fatal(err)
		}
		if info.IsDir() {
			imageOf(t, fs, p, into)
			continue
		}
		f, err := fs.Open(p)
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(f)
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		into[p] = b
	}
	return into
}

// disk returns an in-memory file system with the image's files.
func (i image) disk(t testing.TB) *vfs.MemFS {
	t.Helper()
	fs := vfs.NewMem()
	for p, b := range i {
		if err := fs.MkdirAll(path.Dir(p), 0o700); err != nil {
			t.Fatal(err)
		}
		f, err := fs.Create(p, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.Write(bytes.Clone(b))
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	return fs
}

// kindOf classifies a file by its path. It returns "" for files without store data.
func kindOf(p string) string {
	dir, name := path.Split(p)
	switch {
	case strings.HasPrefix(name, "MANIFEST-"):
		return "manifest of the " + path.Base(dir)
	case strings.HasSuffix(name, ".log"), strings.HasSuffix(name, ".sst"), strings.HasSuffix(name, ".blob"):
		return path.Ext(name)[1:] + " of the " + path.Base(dir)
	case strings.HasPrefix(name, "OPTIONS-"):
		return "options"
	case strings.HasSuffix(name, ".label"), strings.HasSuffix(name, ".data"):
		return "snapshot's " + path.Ext(name)[1:]
	case strings.HasSuffix(dir, "marks/"):
		return "marks " + name
	}
	return ""
}

// kinds returns the sorted kinds of the non-empty files, and the sorted paths of each kind.
func (i image) kinds() (names []string, files map[string][]string) {
	files = map[string][]string{}
	for p, b := range i {
		if k := kindOf(p); k != "" && len(b) > 0 {
			files[k] = append(files[k], p)
		}
	}
	for k := range files {
		slices.Sort(files[k])
		names = append(names, k)
	}
	slices.Sort(names)
	return names, files
}

// contents describes each shard's data as text.
type contents map[uint16]string

// read opens the store and reads all of it, with the checks that a node and its groups would make. Errors
// passed to OnFatal are returned too.
func read(t testing.TB, fs vfs.FS) (got contents, err error) {
	t.Helper()
	o := options(t, fs)
	var mu sync.Mutex
	var fatal error
	o.OnFatal = func(e error) {
		mu.Lock()
		defer mu.Unlock()
		fatal = errors.Join(fatal, e)
	}
	s, err := Open(o)
	if err != nil {
		return nil, err
	}
	got = contents{}
	for _, shard := range []uint16{1, 2} {
		text, e := readShard(s, shard)
		got[shard], err = text, errors.Join(err, e)
	}
	err = errors.Join(err, s.Close())
	mu.Lock()
	defer mu.Unlock()
	return got, errors.Join(err, fatal)
}

func readShard(s *Store, shard uint16) (text string, err error) {
	defer func() {
		if p := recover(); p != nil { // reading a damaged state panics
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	r, err := tryReplica(s, shard)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	last, term := r.log.Tail()
	label, _ := r.snaps.LastIncluded()
	markTerm, marked := r.mark.Value()
	applied, _ := r.state.Applied()
	_, received, _, pending := r.snaps.PendingRestore()
	if (term < markTerm || term == markTerm && last < marked) && label < marked {
		return "", fmt.Errorf("the log in %s ends at %d, and %d was synced; let the node rejoin as new", s.path("log"), last, marked)
	}
	if pending {
		id, _, _, _ := r.snaps.PendingRestore()
		_, in, err := r.snaps.Open(id)
		if err != nil {
			return "", err
		}
		if err := errors.Join(r.state.Restore(in), in.Close()); err != nil {
			return "", err
		}
	} else if r.state.Restoring() || applied < label {
		return "", fmt.Errorf("the state in %s ends at %d, before the snapshot's %d; let the node rejoin as new", s.path("state"), applied, label)
	}
	first, _ := r.log.FirstIndex()
	fmt.Fprintf(&b, "log %d to %d, snapshot %d, received %d\n", first, last, label, received)
	for i := first; i <= last && i > 0; i++ {
		var e raft.Log
		if err := r.log.GetLog(i, &e); err != nil {
			return "", err
		}
		fmt.Fprintf(&b, "%d %d %v %x\n", e.Index, e.Term, e.Type, sha256.Sum256(e.Data))
	}
	for _, key := range []string{"CurrentTerm", "LastVoteTerm", "LastVoteCand"} {
		v, err := r.log.Get([]byte(key))
		fmt.Fprintf(&b, "%s %x %v\n", key, v, err)
	}
	index, applyTerm := r.state.Applied()
	fmt.Fprintf(&b, "state %d %d %x %x\n", index, applyTerm, r.state.RunningDigest(), sum(r.state))
	return b.String(), s.Err()
}

// storedBefore builds a store with every kind of file: tables, blob files, WALs, a marker, a received
// snapshot, votes, and logs truncated at either end. It returns images after a clean close and after a crash.
func storedBefore(t testing.TB) (closed, crashed image) {
	t.Helper()
	b, _ := streamOf(t, 100, 1)
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	one, two := replicaOf(t, s, 1), replicaOf(t, s, 2)
	rng := rand.New(rand.NewPCG(11, 11))
	vote := func(r replica, term uint64) {
		err := errors.Join(r.log.SetUint64([]byte("CurrentTerm"), term),
			r.log.SetUint64([]byte("LastVoteTerm"), term), r.log.Set([]byte("LastVoteCand"), fmt.Appendf(nil, "n%d", term)))
		if err != nil {
			t.Fatal(err)
		}
	}
	index := uint64(0)
	for round := range uint64(6) {
		vote(one, round+1)
		vote(two, round+1)
		for range 12 {
			index++
			store(t, one.log, newEntry(index, round+1, rng.IntN(4000)))
			store(t, two.log, newEntry(index, round+1, rng.IntN(300)))
		}
		filled(t, one.state, index, round)
		put(two.state, index, fmt.Sprint(round), strings.Repeat("v", rng.IntN(3000)))
		if err := s.FlushState(); err != nil {
			t.Fatal(err)
		}
		if round%2 == 0 {
			if err := s.log.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	// Entries 60 to 72 of the second shard are replaced by those of a newer term.
	if err := errors.Join(two.mark.Lower(5, 59), two.log.DeleteRange(60, index)); err != nil {
		t.Fatal(err)
	}
	vote(two, 8)
	store(t, two.log, entries(60, 64, 8, 2000)...)
	k, err := one.snaps.Create(1, 70, 6, configuration, 1, nil)
	if err := errors.Join(err, k.Close(), one.log.DeleteRange(1, 40)); err != nil {
		t.Fatal(err)
	}
	if _, err := receive(t, two.snaps, 100, shardOf(t, b, 2)); err != nil {
		t.Fatal(err)
	}
	vote(one, 9)
	store(t, one.log, entries(73, 80, 9, 20_000)...)
	if err := errors.Join(one.mark.Lower(9, 80), two.mark.Lower(8, 64)); err != nil {
		t.Fatal(err)
	}
	settle(t, s)
	crashed = imageOf(t, fs.CrashClone(vfs.CrashCloneCfg{}), "data", image{})
	mustClose(t, s)
	return imageOf(t, fs, "data", image{}), crashed
}

// shardOf returns a snapshot stream for the given shard.
func shardOf(t testing.TB, b []byte, shard uint16) []byte {
	t.Helper()
	s := open(t, vfs.NewMem())
	defer mustClose(t, s)
	st, err := s.State(shard, "c1")
	if err != nil {
		t.Fatal(err)
	}
	filled(t, st, 100, 77)
	return streamed(t, st)
}

// settle waits until the marks are on disk, about 100 ms after the last write.
func settle(t testing.TB, s *Store) {
	t.Helper()
	testenv.WaitFor(t, time.Minute, "the marks to be written", func() bool { return s.logWatermarks.IsFlushed() && s.fileWatermarks.IsFlushed() })
}

// damage describes a corruption of a file.
type damage struct {
	mode string // "flip", "zero" or "cut"
	at   int
	bit  byte
}

func (d damage) do(b []byte) []byte {
	b = bytes.Clone(b)
	at := d.at % max(1, len(bytes.TrimRight(b, "\x00"))) // skip the zeros written ahead in a WAL
	switch d.mode {
	case "flip":
		b[at] ^= 1 << (d.bit % 8)
	case "zero":
		clear(b[at:min(at+512, len(b))])
	case "cut":
		b = b[:at]
	}
	return b
}

// judge damages a file and checks that the store either returns the original data or fails with an error that
// names the file. It reports whether the store failed.
func judge(t testing.TB, img image, want contents, file string, d damage) (refused bool) {
	t.Helper()
	damaged := image{}
	maps.Copy(damaged, img)
	damaged[file] = d.do(img[file])
	if bytes.Equal(damaged[file], img[file]) {
		return false
	}
	got, err := read(t, damaged.disk(t))
	if err != nil {
		text := err.Error()
		if !strings.Contains(text, path.Base(file)) && !strings.Contains(text, path.Dir(file)) {
			t.Errorf("%s of %s at %d: the file is not named: %v", d.mode, file, d.at, err)
		}
		return true
	}
	for shard := range want {
		if got[shard] != want[shard] {
			t.Errorf("%s of %s at %d of %d: shard %d has silently changed:\n%s\nbefore:\n%s",
				d.mode, file, d.at, len(img[file]), shard, got[shard], want[shard])
		}
	}
	return false
}

// Whichever byte of any file is flipped, zeroed or cut off, a read returns what was written or an error that
// names the file.
func TestDamageIsNeverServed(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	closed, crashed := storedBefore(t)
	want, err := read(t, closed.disk(t))
	if err != nil {
		t.Fatal(err)
	}
	for name, img := range map[string]image{"closed": closed, "crashed": crashed} {
		t.Run(name, func(t *testing.T) {
			if got, err := read(t, img.disk(t)); err != nil || got[1] != want[1] || got[2] != want[2] {
				t.Fatalf("reading the undamaged image: %v\n%v", err, got)
			}
			rng := rand.New(rand.NewPCG(3, 14))
			names, files := img.kinds()
			for _, kind := range names {
				refused, tried := 0, 0
				for _, mode := range []string{"flip", "flip", "flip", "flip", "zero", "cut", "cut", "cut"} {
					file := files[kind][rng.IntN(len(files[kind]))]
					d := damage{mode, rng.IntN(len(img[file])), byte(rng.IntN(8))}
					for strings.HasPrefix(kind, "marks") && img[file][d.at] == 0 {
						d.at = rng.IntN(len(img[file])) // most of the file is zeros
					}
					tried++
					if judge(t, img, want, file, d) {
						refused++
					}
				}
				t.Logf("%s: %d files, %d of %d damages refused", kind, len(files[kind]), refused, tried)
			}
		})
	}
}

// Damage found by a read affects one shard: the next start refuses it, and Drop makes way for a new replica.
// Other shards and their compactions are unaffected.
func TestDamagedShardIsRefusedAndRebuilt(t *testing.T) {
	for name, c := range map[string]struct {
		kind string
		at   func(size int) int
	}{
		"row":  {".sst", func(size int) int { return size / 3 }},
		"end":  {".sst", func(size int) int { return size - 10 }}, // found when the state is opened
		"blob": {".blob", func(size int) int { return size / 3 }},
	} {
		t.Run(name, func(t *testing.T) { refuseOne(t, c.kind, c.at) })
	}
}

func refuseOne(t *testing.T, kind string, at func(size int) int) {
	fs := vfs.NewMem()
	s := open(t, fs)
	for shard := range uint16(3) {
		r := replicaOf(t, s, shard)
		r.fill(t)
		if err := errors.Join(s.log.Flush(), s.FlushState()); err != nil {
			t.Fatal(err)
		}
	}
	want := viewed(replicaOf(t, s, 2).state)
	// Find the table of shard 1, which was flushed separately.
	tables, err := s.state.SSTables()
	if err != nil {
		t.Fatal(err)
	}
	var file string
	for _, level := range tables {
		for _, table := range level {
			if table.Smallest.UserKey[1] == 1 && table.Largest.UserKey[1] == 1 {
				file = fmt.Sprintf("data/state/%06d", table.FileNum)
			}
		}
	}
	mustClose(t, s)
	if kind == ".blob" {
		file = blobBehind(t, fs, file)
	}
	overwrite(t, fs, strings.TrimSuffix(file, kind)+kind, func(b []byte) []byte {
		b[at(len(b))] ^= 1
		return b
	})

	o := options(t, fs)
	fatal := make(chan error, 1)
	o.OnFatal = func(err error) { fatal <- err }
	s = openWith(t, o)
	if _, err := readShard(s, 1); err == nil || !strings.Contains(err.Error(), file) {
		t.Fatalf("readShard = %v, want an error that names the damaged file", err)
	}
	select { // background work may find the damage first, and records it before calling OnFatal
	case <-fatal:
	case <-time.After(time.Minute):
		t.Fatal("Fatal was not called")
	}
	_ = s.Close() // a dead store may return an error

	s = open(t, fs)
	defer mustClose(t, s)
	if err := s.Damaged(1); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), file) {
		t.Errorf("Damaged(1) after a restart = %v, want ErrDamaged with the file name", err)
	}
	if _, err := tryReplica(s, 1); !errors.Is(err, ErrDamaged) {
		t.Errorf("opening the damaged replica = %v, want ErrDamaged", err)
	}
	everything := func() error {
		return errors.Join(s.verifyShard(0), s.verifyShard(2))
	}
	if err := errors.Join(everything(), s.Drop(1), everything(), s.verifyShard(1)); err != nil {
		t.Fatal(err)
	}
	if err := s.state.Compact(t.Context(), []byte{0}, []byte{0xff}, false); err != nil {
		t.Fatalf("compaction: %v", err)
	}
	r := replicaOf(t, s, 1)
	r.empty(t)
	r.fill(t)
	if got := viewed(replicaOf(t, s, 2).state); len(got) != len(want) {
		t.Errorf("the other shard has %d keys, want %d", len(got), len(want))
	}
}

// A compaction that finds damage in a table of several shards stops the node. The next start identifies the
// affected shard and runs the others, and later compactions do not stop it.
func TestDamageFoundByACompaction(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	for shard := range uint16(3) {
		u := replicaOf(t, s, shard).state.Update()
		for i := range 2000 {
			u.Set(fmt.Appendf(nil, "%06d", i), bytes.Repeat([]byte{byte(i)}, 50))
		}
		u.Commit(1, 1, chainOf(1))
	}
	mustClose(t, s) // flushes all into one table
	names, err := fs.List("data/state")
	if err != nil {
		t.Fatal(err)
	}
	file := ""
	for _, n := range names {
		if info, err := fs.Stat("data/state/" + n); err == nil && strings.HasSuffix(n, ".sst") && info.Size() > 10_000 {
			file = "data/state/" + n
		}
	}
	overwrite(t, fs, file, func(b []byte) []byte {
		b[len(b)/2] ^= 1
		return b
	})
	o := options(t, fs)
	fatal := make(chan error, 1)
	o.OnFatal = func(err error) { fatal <- err }
	s = openWith(t, o)
	put(replicaOf(t, s, 0).state, 2, "something", "to compact with")
	if err := s.FlushState(); err != nil {
		t.Fatal(err)
	}
	if err := s.state.Compact(t.Context(), []byte{0}, []byte{0xff}, false); err == nil {
		t.Fatal("Compact succeeded on a damaged table")
	}
	if err := <-fatal; !strings.Contains(err.Error(), file) {
		t.Errorf("Fatal got %v, want an error that names the file", err)
	}
	_ = s.Close() // a dead store may return an error

	s = open(t, fs)
	var damaged []uint16
	for shard := range uint16(3) {
		if err := s.Damaged(shard); err != nil {
			damaged = append(damaged, shard)
			if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), file) {
				t.Error(err)
			}
		} else if n := len(viewed(replicaOf(t, s, shard).state)); n < 2000 {
			t.Errorf("shard %d has %d keys, want at least 2000", shard, n)
		}
	}
	if len(damaged) != 1 {
		t.Fatalf("damaged shards = %v, want exactly one", damaged)
	}
	_ = s.state.Compact(t.Context(), []byte{0}, []byte{0xff}, false) // finds it again
	if err := s.Drop(damaged[0]); err != nil {
		t.Fatal(err)
	}
	if err := s.state.Compact(t.Context(), []byte{0}, []byte{0xff}, false); err != nil {
		t.Errorf("Compact after Drop: %v", err)
	}
	mustClose(t, s)
}

// blobBehind returns the blob file written with a table, which has the next higher number.
func blobBehind(t testing.TB, fs vfs.FS, table string) string {
	t.Helper()
	names, err := fs.List("data/state")
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	for _, n := range names {
		if p := "data/state/" + n; strings.HasSuffix(n, ".blob") && p > table {
			return strings.TrimSuffix(p, ".blob")
		}
	}
	t.Fatal("there is no blob file")
	return ""
}

// A vote lost with the end of the WAL is detected even if no entry was lost.
func TestLostVoteIsDetected(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	l := logOf(t, s)
	store(t, l, entries(1, 9, 1, 100)...)
	if err := markOf(t, s).Lower(1, 9); err != nil {
		t.Fatal(err)
	}
	before := imageOf(t, fs.CrashClone(vfs.CrashCloneCfg{}), "data", image{})
	for term := uint64(2); term < 40; term++ {
		if err := l.SetUint64([]byte("CurrentTerm"), term); err != nil {
			t.Fatal(err)
		}
	}
	settle(t, s)
	after := imageOf(t, fs.CrashClone(vfs.CrashCloneCfg{}), "data", image{})
	mustClose(t, s)
	damaged := image{}
	for p, b := range after {
		damaged[p] = b
		if kindOf(p) == "log of the log" {
			damaged[p] = before[p]
		}
	}
	s = open(t, damaged.disk(t))
	defer mustClose(t, s)
	if last, _ := logOf(t, s).LastIndex(); last != 9 {
		t.Errorf("the log ends at %d, want 9", last)
	}
	if _, err := s.Mark(1); !errors.Is(err, ErrVoteLost) {
		t.Errorf("Mark(1) = %v, want ErrForgotten", err)
	}
}

// FuzzDamage extends TestDamageIsNeverServed. Run it with:
//
//	go test -fuzz FuzzDamage -fuzztime 5m ./cluster/store
func FuzzDamage(f *testing.F) {
	closed, crashed := storedBefore(f)
	want, err := read(f, closed.disk(f))
	if err != nil {
		f.Fatal(err)
	}
	names, files := crashed.kinds()
	hows := []string{"flip", "zero", "cut"}
	f.Add(uint8(0), uint8(0), uint8(0), uint32(17), uint8(3))
	f.Fuzz(func(t *testing.T, kind, fileIndex, mode uint8, at uint32, bit uint8) {
		of := files[names[int(kind)%len(names)]]
		judge(t, crashed, want, of[int(fileIndex)%len(of)], damage{hows[int(mode)%len(hows)], int(at), bit})
	})
}
