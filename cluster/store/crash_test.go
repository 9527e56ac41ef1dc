package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/snapshot"
	"quorumta/internal/testenv"
)

// Power fails at many points of a history. No synced data is lost, the log has no gaps, and the state matches
// its applied index.
func TestCrashLosesNothingSynced(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	defer func() { mustClose(t, s) }()
	l, st, m := logOf(t, s), stateOf(t, s), markOf(t, s)
	rng := rand.New(rand.NewPCG(1, 1))
	first, last, applied, flushed := uint64(1), uint64(0), uint64(0), uint64(0)
	for round := range 80 {
		n := uint64(1 + rng.IntN(30))
		store(t, l, entries(last+1, last+n, 1, rng.IntN(20_000))...)
		last += n
		if err := m.Lower(1, last); err != nil {
			t.Fatal(err)
		}
		for applied < last {
			u := st.Update()
			for range 1 + rng.IntN(5) {
				if applied == last {
					break
				}
				applied++
				e := useEntry(t, l, u, applied)
				u.Set(fmt.Appendf(nil, "%08d", applied), e.Data[:min(rng.IntN(20_000), len(e.Data))])
			}
			u.Commit(applied, 1, chainOf(applied))
		}
		if rng.IntN(4) == 0 {
			if err := s.FlushState(); err != nil {
				t.Fatal(err)
			}
			flushed = applied
			first = max(first, flushed-min(flushed, uint64(rng.IntN(40))))
			if err := l.DeleteRange(1, first-1); err != nil {
				t.Fatal(err)
			}
		}
		crashed := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: round % 101, RNG: rand.New(rand.NewPCG(uint64(round), 0))})
		checkCrashed(t, crashed, first, last, flushed)
	}
}

func checkCrashed(t *testing.T, fs vfs.FS, first, last, flushed uint64) {
	t.Helper()
	s := open(t, fs)
	defer mustClose(t, s)
	l := logOf(t, s)
	gotFirst, _ := l.FirstIndex()
	gotLast, _ := l.LastIndex()
	if gotFirst > first || gotLast != last {
		t.Fatalf("the log is [%d, %d], want [%d, %d]", gotFirst, gotLast, first, last)
	}
	for i := gotFirst; i <= gotLast; i++ {
		var e raft.Log
		if err := l.GetLog(i, &e); err != nil {
			t.Fatal(err)
		}
	}
	if tm, i := markOf(t, s).Value(); tm != 1 || i != last {
		t.Fatalf("mark is (%d, %d), want (1, %d)", tm, i, last)
	}
	st := stateOf(t, s)
	applied, _ := st.Applied()
	if applied < flushed || applied > last {
		t.Fatalf("applied index is %d, want between the flushed %d and the last %d", applied, flushed, last)
	}
	if applied > 0 && st.RunningDigest() != chainOf(applied) {
		t.Fatal("Chain() does not match the applied index")
	}
	pairs := viewed(st)
	if uint64(len(pairs)) != applied {
		t.Fatalf("the state has %d rows, want %d", len(pairs), applied)
	}
	for i := range applied {
		if _, ok := pairs[fmt.Sprintf("%08d", i+1)]; !ok {
			t.Fatalf("the effect of %d is missing", i+1)
		}
	}
}

func markOf(t testing.TB, s *Store) *raftlog.HighWaterMark {
	t.Helper()
	m, err := s.Mark(1)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// install receives a snapshot and restores it, as Raft and the group do.
func install(s *Store, b []byte) error {
	st, err := s.State(1, "c1")
	if err != nil {
		return err
	}
	n, err := s.Snapshots(1, st)
	if err != nil {
		return err
	}
	k, err := n.Create(1, 100, 3, raft.Configuration{}, 1, nil)
	if err != nil {
		return err
	}
	if _, err := io.Copy(k, bytes.NewReader(b)); err != nil {
		return err
	}
	if err := k.Close(); err != nil {
		return err
	}
	return restoreReceived(st, n)
}

// restoreReceived restores a pending snapshot, as a node does at startup.
func restoreReceived(st *State, n *snapshot.Store) error {
	id, _, _, ok := n.PendingRestore()
	if !ok {
		return nil
	}
	_, r, err := n.Open(id)
	if err != nil {
		return err
	}
	if err := errors.Join(st.Restore(r), r.Close()); err != nil {
		return err
	}
	return n.MarkRestored(id)
}

// Power fails at each write of a snapshot installation. Afterward the state is the old or the new one, or can
// be restored from the received data.
func TestCrashWhileInstalling(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	b, want := streamOf(t, 100, 1)
	power := newPowerCuts()
	s := open(t, power.fs)
	st := stateOf(t, s)
	filled(t, st, 50, 2)
	old := viewed(st)
	snapshotsOf(t, s)
	if err := s.FlushState(); err != nil {
		t.Fatal(err)
	}
	clones := power.during(t, func() error { return install(s, b) })
	mustClose(t, s)
	var olds, again, news int
	for i, clone := range clones {
		s := open(t, clone)
		st := stateOf(t, s)
		n := snapshotsOf(t, s)
		_, _, _, received := n.PendingRestore()
		if st.Restoring() && !received {
			t.Fatalf("crash %d: the state is half restored and no received snapshot exists", i)
		}
		if err := restoreReceived(st, n); err != nil {
			t.Fatalf("crash %d: %v", i, err)
		}
		switch index, _ := st.Applied(); {
		case index == 50 && !received && cmp.Equal(old, viewed(st)):
			olds++
		case index == 100 && cmp.Equal(want, viewed(st)) && files(t, s) == "label":
			if received {
				again++
			} else {
				news++
			}
		default:
			t.Fatalf("crash %d: applied %d, received %v, files %q, want the old or the new state", i, index, received, files(t, s))
		}
		mustClose(t, s)
	}
	t.Logf("%d left the old state, %d restored again, %d had the new one", olds, again, news)
	if olds == 0 || again == 0 || news == 0 {
		t.Errorf("the crashes left %d old, %d pending and %d new states, want some of each", olds, again, news)
	}
}

// broken opens a store whose matching file operations fail once fault is switched on. fatal returns the number
// of calls to Options.OnFatal.
func broken(t *testing.T, mem vfs.FS, when errorfs.Predicate) (s *Store, fault *errorfs.Toggle, fatal func() int) {
	t.Helper()
	fault = &errorfs.Toggle{Injector: errorfs.ErrInjected.If(when)}
	calls := make(chan error, 100)
	o := options(t, errorfs.Wrap(mem, fault))
	o.OnFatal = func(err error) { calls <- err }
	return openWith(t, o), fault, func() int {
		select { // the store is marked dead just before OnFatal is called
		case <-calls:
			return 1 + len(calls)
		case <-time.After(time.Minute):
			return 0
		}
	}
}

func TestNothingIsAcknowledgedAfterAFailedWrite(t *testing.T) {
	for name, when := range map[string]errorfs.Predicate{
		"any":     errorfs.Writes,
		"the WAL": errorfs.And(errorfs.Writes, errorfs.PathMatch("data/log/*.log")),
	} {
		t.Run(name, func(t *testing.T) { failWhileAppending(t, when) })
	}
}

func failWhileAppending(t *testing.T, when errorfs.Predicate) {
	mem := vfs.NewCrashableMem()
	s, fault, fatal := broken(t, mem, when)
	var acked [5]atomic.Uint64
	var group sync.WaitGroup
	started := make(chan struct{}, 100)
	for shard := uint16(1); shard <= 4; shard++ {
		l, err := s.Log(shard)
		if err != nil {
			t.Fatal(err)
		}
		group.Go(func() {
			for i := uint64(1); ; i++ {
				// Pebble exits the process if a WAL switch fails, so stay within the first WAL's 256 KiB.
				if err := l.StoreLog(newEntry(i, 1, 200)); err != nil {
					return
				}
				acked[shard].Store(i)
				select {
				case started <- struct{}{}:
				default:
				}
			}
		})
	}
	for range cap(started) {
		<-started
	}
	fault.On()
	group.Wait()
	crashed := mem.CrashClone(vfs.CrashCloneCfg{})
	fault.Off()
	if n := fatal(); n != 1 || s.Err() == nil {
		t.Errorf("Fatal was called %d times and Err() = %v, want one call and an error", n, s.Err())
	}
	l := logOf(t, s)
	put(stateOf(t, s), 1, "a", "1")
	for op, err := range map[string]error{
		"append": l.StoreLog(newEntry(acked[1].Load()+1, 1, 1)),
		"set":    l.Set([]byte("k"), nil),
		"drop":   l.Drop(),
		"flush":  s.FlushState(),
		"raise":  stateOf(t, s).RaiseApplied(9, 9),
	} {
		if !errors.Is(err, ErrFailed) {
			t.Errorf("%s on a dead store = %v, want ErrDead", op, err)
		}
	}
	if i, _ := stateOf(t, s).Applied(); i != 0 {
		t.Error("a dead store applied an entry")
	}
	_ = s.Close() // must return
	s = open(t, crashed)
	defer mustClose(t, s)
	for shard := uint16(1); shard <= 4; shard++ {
		l, err := s.Log(shard)
		if err != nil {
			t.Fatal(err)
		}
		if last, _ := l.LastIndex(); last < acked[shard].Load() {
			t.Errorf("shard %d: entry %d was acknowledged, but the log ends at %d", shard, acked[shard].Load(), last)
		}
	}
}

func TestFailedFlushIsFatal(t *testing.T) {
	s, fault, fatal := broken(t, vfs.NewMem(), errorfs.And(errorfs.Writes, errorfs.PathMatch("data/state/*")))
	st := stateOf(t, s)
	put(st, 1, "a", "1")
	fault.On()
	if err, n := s.FlushState(), fatal(); !errors.Is(err, ErrFailed) || n != 1 {
		t.Errorf("FlushState() = %v with %d calls to Fatal, want ErrDead and one call", err, n)
	}
	if st.Durable() != 0 {
		t.Error("Durable() advanced although the flush failed")
	}
	fault.Off()
	_ = s.Close() // must return
}

func TestOpenNamesTheDamagedFile(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	put(stateOf(t, s), 1, "a", "1")
	mustClose(t, s)
	names, err := fs.List("data/state")
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(names, func(n string) bool { return len(n) > 9 && n[:9] == "MANIFEST-" })
	if i < 0 {
		t.Fatalf("no manifest in %q", names)
	}
	if err := fs.Remove("data/state/" + names[i]); err != nil {
		t.Fatal(err)
	}
	o := options(t, fs)
	o.OnFatal = func(error) {}
	if _, err := Open(o); err == nil || !bytes.Contains([]byte(err.Error()), []byte(names[i])) {
		t.Errorf("Open without a MANIFEST = %v, want an error that names it", err)
	}
}

// The store works in virtual time, and no goroutine outlives Close.
func TestStoreRunsInVirtualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewCrashableMem()
		s := open(t, fs)
		l, st, m, n := logOf(t, s), stateOf(t, s), markOf(t, s), snapshotsOf(t, s)
		for i := uint64(1); i <= 200; i++ {
			store(t, l, newEntry(i, 1, 20_000))
			put(st, i, fmt.Sprint(i), "v")
			m.Raise(1, i)
			time.Sleep(7 * time.Millisecond)
		}
		if err := errors.Join(s.FlushState(), l.DeleteRange(1, 150)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if l.OldestWriteNanos() != 0 || st.OldestCommitNanos() != 0 {
			t.Error("Oldest() is not 0 on an idle store")
		}
		k := create(t, n, 200)
		if err := k.Close(); err != nil {
			t.Fatal(err)
		}
		if _, b := readAll(t, n, k.ID()); len(b) == 0 {
			t.Error("the snapshot stream is empty")
		}
		mustClose(t, s)
	})
}

// Oldest reports the age of a hung write.
func TestOldestReportsHungWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		var hang atomic.Bool
		fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if hang.Load() && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) {
				<-release
			}
			return nil
		}))
		s := open(t, fs)
		l := logOf(t, s)
		store(t, l, newEntry(1, 1, 1))
		hang.Store(true)
		done := make(chan error)
		go func() { done <- l.StoreLog(newEntry(2, 1, 1)) }()
		time.Sleep(3 * time.Second)
		if d := time.Duration(l.OldestWriteNanos()); d != 3*time.Second {
			t.Errorf("Oldest() = %v, want 3s", d)
		}
		if last, _ := l.LastIndex(); last != 1 {
			t.Error("LastIndex includes an entry that is not synced")
		}
		if err := l.GetLog(2, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("GetLog of an unsynced entry = %v, want ErrLogNotFound", err)
		}
		hang.Store(false)
		close(release)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if l.OldestWriteNanos() != 0 {
			t.Error("Oldest() is not 0 after the write has finished")
		}
		mustClose(t, s)
	})
}

// Pebble silently opens a log whose newest WAL is truncated, but the mark reveals the loss.
func TestMarkDetectsLostTail(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	l, m := logOf(t, s), markOf(t, s)
	store(t, l, entries(1, 50, 1, 1000)...)
	for i := uint64(51); i <= 100; i++ {
		store(t, l, newEntry(i, 1, 1000))
	}
	if err := m.Lower(1, 100); err != nil {
		t.Fatal(err)
	}
	damaged := fs.CrashClone(vfs.CrashCloneCfg{})
	mustClose(t, s)
	names, err := damaged.List("data/log")
	if err != nil {
		t.Fatal(err)
	}
	wal := ""
	for _, n := range names {
		if len(n) > 4 && n[len(n)-4:] == ".log" {
			wal = max(wal, "data/log/"+n)
		}
	}
	cut(t, damaged, wal)
	s = open(t, damaged)
	defer mustClose(t, s)
	last, _ := logOf(t, s).LastIndex()
	if _, marked := markOf(t, s).Value(); last >= 100 || marked != 100 {
		t.Errorf("the log ends at %d and the mark is %d, want a log below the mark of 100", last, marked)
	}
}

// cut removes the last third of a WAL.
func cut(t *testing.T, fs vfs.FS, path string) {
	t.Helper()
	f, err := fs.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	f, err = fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	b = bytes.TrimRight(b, "\x00") // drop the zeros written ahead
	if _, err := f.Write(b[:len(b)*2/3]); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

// Exercises the log, mark, state and snapshots on a real file system.
func TestStoreOnRealFileSystem(t *testing.T) {
	b, want := streamOf(t, 105, 1)
	o := options(t, vfs.Default)
	o.Dir = t.TempDir()
	s := openWith(t, o)
	l, m := logOf(t, s), markOf(t, s)
	store(t, l, entries(1, 300, 1, 20_000)...)
	m.Raise(1, 300)
	if err := errors.Join(install(s, b), l.DeleteRange(1, 200)); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	s = openWith(t, o)
	defer mustClose(t, s)
	if first, _ := logOf(t, s).FirstIndex(); first != 201 {
		t.Errorf("FirstIndex() = %d, want 201", first)
	}
	if _, i := markOf(t, s).Value(); i != 300 {
		t.Errorf("the mark is %d, want 300", i)
	}
	if d := cmp.Diff(want, viewed(stateOf(t, s))); d != "" {
		t.Error(d)
	}
	n := snapshotsOf(t, s)
	list, err := n.List()
	if err != nil || len(list) != 1 {
		t.Fatalf("List() returned %d snapshots, %v, want 1", len(list), err)
	}
	if _, again := readAll(t, n, list[0].ID); !bytes.Equal(again, b) {
		t.Error("the snapshot stream differs from the installed one")
	}
}

// Entries from StoreAsync are readable at once, but are reported as synced only after the sync. Then they
// survive a crash, with all earlier entries.
func TestStoreSoonIsReadableBeforeSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		var hang atomic.Bool
		mem := vfs.NewCrashableMem()
		fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if hang.Load() && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) {
				<-release
			}
			return nil
		}))
		s := open(t, fs)
		l := logOf(t, s)
		store(t, l, newEntry(1, 1, 1))
		hang.Store(true)
		var done atomic.Int32
		for _, logs := range [][]*raft.Log{entries(2, 4, 1, 10), entries(5, 5, 1, 10)} {
			if err := l.StoreAsync(logs, func() { done.Add(1) }); err != nil {
				t.Fatal(err)
			}
		}
		awaited := make(chan error, 2)
		go func() { awaited <- l.AwaitSynced(3) }()
		go func() { awaited <- l.AwaitAllSynced(nil) }()
		if err := l.AwaitSynced(1); err != nil {
			t.Error(err)
		}
		time.Sleep(3 * time.Second)
		if last, _ := l.LastIndex(); last != 5 || l.GetLog(4, new(raft.Log)) != nil {
			t.Errorf("LastIndex() = %d, want 5 with all entries readable", last)
		}
		if l.Synced() != 1 || done.Load() != 0 || len(awaited) != 0 || time.Duration(l.OldestWriteNanos()) != 3*time.Second {
			t.Errorf("during the sync: Synced() = %d, %d done calls, %d finished waits, Oldest() = %v, want 1, 0, 0, 3s",
				l.Synced(), done.Load(), len(awaited), time.Duration(l.OldestWriteNanos()))
		}
		lastAfterCrash(t, mem, 1)
		hang.Store(false)
		close(release)
		for range 2 {
			if err := <-awaited; err != nil {
				t.Error(err)
			}
		}
		synctest.Wait()
		if l.Synced() != math.MaxUint64 || done.Load() != 2 || l.OldestWriteNanos() != 0 {
			t.Errorf("after the sync: Synced() = %d with %d done calls, want MaxUint64, 2 and no write in progress", l.Synced(), done.Load())
		}
		lastAfterCrash(t, mem, 5)
		mustClose(t, s)
	})
}

// lastAfterCrash checks the last index that would survive a power failure now.
func lastAfterCrash(t *testing.T, fs *vfs.MemFS, want uint64) {
	t.Helper()
	s := open(t, fs.CrashClone(vfs.CrashCloneCfg{}))
	defer mustClose(t, s)
	if last, _ := logOf(t, s).LastIndex(); last != want {
		t.Errorf("after a crash the log ends at %d, want %d", last, want)
	}
}

// A sync that fails after StoreAsync has returned fails the store and its waiters.
func TestFailedBackgroundSyncIsFatal(t *testing.T) {
	var fails atomic.Bool
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if fails.Load() && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) {
			return errorfs.ErrInjected
		}
		return nil
	}))
	o := options(t, fs)
	fatal := make(chan error, 10)
	o.OnFatal = func(err error) { fatal <- err }
	s := openWith(t, o)
	l := logOf(t, s)
	fails.Store(true)
	for i := range uint64(2) { // the second append finds the store dead
		_ = l.StoreAsync(entries(1+i, 1+i, 1, 10), func() { t.Error("done was called although the sync failed") })
		if err := l.AwaitSynced(1 + i); err == nil || s.Err() == nil {
			t.Errorf("Await = %v and Err() = %v, want errors from both", err, s.Err())
		}
	}
	if <-fatal == nil {
		t.Error("Fatal was called with nil")
	}
	_ = s.Close()
}
