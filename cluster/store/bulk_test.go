package store

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store/filesystem"
	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/statedb"
)

// useEntry reads the entry at index and passes it to u.From, as the state machine does.
func useEntry(t testing.TB, l *raftlog.Log, u *Update, index uint64) *raft.Log {
	t.Helper()
	e := new(raft.Log)
	if err := l.GetLog(index, e); err != nil {
		t.Fatal(err)
	}
	ref, _ := l.RefOf(e)
	u.SetEntryData(e.Data, ref)
	return e
}

// largeFiles returns the names of the bulk files.
func largeFiles(t testing.TB, s *Store) (names []string) {
	t.Helper()
	all, err := s.o.FS.List(s.path("bulk"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range all {
		if strings.HasSuffix(name, ".bulk") {
			names = append(names, name)
		}
	}
	return names
}

// mailbox appends and applies large messages, of which one in ten stays queued, and periodically compacts the
// log.
func mailbox(t testing.TB, s *Store, l *raftlog.Log, st *State, from, to uint64) {
	t.Helper()
	for i := from; i <= to; i++ {
		store(t, l, newEntry(i, 1, 100_000))
		u := st.Update()
		e := useEntry(t, l, u, i)
		u.Set(fmt.Appendf(nil, "%08d", i), e.Data[1000:])
		if i > 1 && i%10 != 1 {
			u.Delete(fmt.Appendf(nil, "%08d", i-1))
		}
		u.Commit(i, 1, chainOf(i))
		if i%20 == 0 {
			if err := errors.Join(s.FlushState(), l.DeleteRange(1, i-5), s.collectBulkFiles(t.Context(), movePolicy{allowanceBytes: 1 << 40})); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// Bulk files are removed once the log is compacted. Values that are still queued survive, also after a crash.
func TestBulkFilesAreReclaimed(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	l, st := logOf(t, s), stateOf(t, s)
	mailbox(t, s, l, st, 1, 400) // 40 MB
	if files := largeFiles(t, s); len(files) > 8 {
		t.Errorf("%d bulk files remain, want at most 8: %v", len(files), files)
	}
	for range 2 {
		kept := 0
		for key, value := range viewed(st) {
			var i uint64
			if _, err := fmt.Sscanf(key, "%d", &i); err != nil || !bytes.Equal([]byte(value), newEntry(i, 1, 100_000).Data[1000:]) {
				t.Errorf("key %s has %d bytes (%v), want its original value", key, len(value), err)
			}
			kept++
		}
		if applied, _ := st.Applied(); kept < int(applied/10) || kept > int(applied/10)+2 {
			t.Errorf("%d of %d values remain, want about a tenth", kept, applied)
		}
		crashed := fs.CrashClone(vfs.CrashCloneCfg{})
		mustClose(t, s)
		s = open(t, crashed)
		st = stateOf(t, s)
	}
	mustClose(t, s)
}

// An open view can still read values that are deleted later.
func TestAViewKeepsLargeValues(t *testing.T) { synctest.Test(t, viewKeepsLargeValues) }

func viewKeepsLargeValues(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer mustClose(t, s)
	l, st := logOf(t, s), stateOf(t, s)
	mailbox(t, s, l, st, 1, 15)
	v := st.View()
	defer v.Close()
	mailbox(t, s, l, st, 16, 200)
	if _, ok := viewed(st)["00000015"]; ok {
		t.Fatal("the key still exists in the current state")
	}
	if value, ok := v.Get([]byte("00000015")); !ok || !bytes.Equal(value, newEntry(15, 1, 100_000).Data[1000:]) {
		t.Errorf("View.Get returned %d bytes, %v, want the deleted value", len(value), ok)
	}
}

// After a power failure, rows may be on disk without their bulk data. The log is then truncated before them
// and continues from there. If they had been synced, the mark reveals the loss.
func TestLogIsTruncatedAtLostBulkData(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	l, m := logOf(t, s), markOf(t, s)
	store(t, l, entries(1, 5, 1, 50_000)...)
	m.Raise(1, 5)
	mustClose(t, s)
	overwrite(t, fs, s.path("bulk", largeFiles(t, s)[0]), func(b []byte) []byte {
		return append(b[:160_000], make([]byte, 40_000)...) // lose everything from within the fourth entry
	})
	s = open(t, fs)
	defer mustClose(t, s)
	l = logOf(t, s)
	if end, _ := l.Tail(); end != 3 {
		t.Fatalf("the log ends at %d, want 3", end)
	}
	if _, index := markOf(t, s).Value(); index != 5 {
		t.Errorf("the mark is at %d, want 5", index)
	}
	store(t, l, entries(4, 6, 2, 50_000)...)
	var e raft.Log
	if err := l.GetLog(4, &e); err != nil || e.Term != 2 {
		t.Errorf("entry 4 has term %d (%v), want 2", e.Term, err)
	}
}

// OldestRef stays correct as entries are deleted and replaced.
func TestOldestRefFollowsTruncation(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer mustClose(t, s)
	l := logOf(t, s)
	needs := func(want uint64) {
		t.Helper()
		var got uint64
		ref, ok, err := l.OldestRef()
		for i := uint64(1); ok && i <= 20; i++ {
			if at, kept := l.RefOf(newEntry(i, 1, 100_000)); kept && at == ref {
				got = i
			}
		}
		if err != nil || got != want {
			t.Errorf("OldestRef refers to entry %d (%v), want %d", got, err, want)
		}
	}
	store(t, l, entries(1, 10, 1, 100)...)
	needs(0)
	if err := l.DeleteRange(6, 10); err != nil {
		t.Fatal(err)
	}
	store(t, l, entries(6, 9, 2, 100_000)...)
	needs(6)
	if err := l.DeleteRange(1, 7); err != nil {
		t.Fatal(err)
	}
	needs(8)
	if err := l.Drop(); err != nil {
		t.Fatal(err)
	}
	needs(0)
	store(t, l, entries(3, 4, 3, 100_000)...)
	needs(3)
}

// The checksum of large data is sent with the entry, so that followers need not compute it.
func TestChecksumTravelsWithEntry(t *testing.T) {
	leader, follower := open(t, vfs.NewMem()), open(t, vfs.NewMem())
	defer mustClose(t, follower)
	defer mustClose(t, leader)
	store(t, logOf(t, leader), newEntry(1, 1, 100_000))
	sent := new(raft.Log)
	if err := logOf(t, leader).GetLog(1, sent); err != nil {
		t.Fatal(err)
	}
	ref, _ := logOf(t, leader).RefOf(sent)
	sent.Data[7] ^= 1 // corrupt it in transit
	l := logOf(t, follower)
	store(t, l, sent)
	got, ok := l.RefOf(sent)
	if !ok || statedb.ChecksumOf(got) != statedb.ChecksumOf(ref) {
		t.Fatalf("the follower's reference is %x, want the checksum of the leader's %x", got, ref)
	}
	if whole, err := follower.db.Files.IsIntact(got); whole || err != nil {
		t.Errorf("Whole of corrupted data returned true or failed: %v", err)
	}
}

// With enough memory, a batch of a few ordinary messages needs only the WAL. Entries that were written with a
// lower threshold stay readable.
func TestBulkThresholdFollowsMemory(t *testing.T) {
	o := options(t, vfs.NewMem())
	s := openWith(t, o)
	store(t, logOf(t, s), newEntry(1, 1, 40_000))
	mustClose(t, s)
	o.MemoryBytes = 192 << 20
	s = openWith(t, o)
	defer mustClose(t, s)
	l := logOf(t, s)
	store(t, l, newEntry(2, 1, 40_000), newEntry(3, 1, 64<<10))
	for index, want := range map[uint64]bool{1: true, 2: false, 3: true} {
		var e raft.Log
		if err := l.GetLog(index, &e); err != nil {
			t.Fatal(err)
		}
		if _, inBulk := l.RefOf(&e); inBulk != want {
			t.Errorf("entry %d of %d bytes is in a bulk file: %v, want %v", index, len(e.Data), inBulk, want)
		}
	}
}

// Verification reports a damaged bulk value as damage to the shard, without failing the store.
func TestVerifyDetectsDamagedBulkValue(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	l, st := logOf(t, s), stateOf(t, s)
	mailbox(t, s, l, st, 1, 15)
	mustClose(t, s)
	overwrite(t, fs, s.path("bulk", largeFiles(t, s)[0]), func(b []byte) []byte {
		b[len(b)/3] ^= 1
		return b
	})
	o := options(t, fs)
	var failed error
	o.OnFatal = func(err error) { failed = err }
	s = openWith(t, o)
	defer func() { _ = s.Close() }()
	err := s.verifyShard(1)
	if !errors.Is(err, statedb.ErrDamaged) || !errors.Is(err, ErrDamaged) || failed != nil {
		t.Errorf("verifyShard = %v and Fatal got %v, want ErrDamaged and no call", err, failed)
	}
}

// A deleted log prefix may reappear after a power failure, but only if its bulk data still exists.
func TestEntriesRestoredByCrashKeepBulkData(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	l := logOf(t, s)
	stateOf(t, s)
	store(t, l, entries(1, 60, 1, 100_000)...)
	store(t, l, entries(61, 90, 1, 100_000)...)
	if err := l.DeleteRange(1, 70); err != nil {
		t.Fatal(err)
	}
	if err := s.collectBulkFiles(t.Context(), movePolicy{}); err != nil { // nothing else syncs the log
		t.Fatal(err)
	}
	if files := largeFiles(t, s); files[0] == "000001.bulk" {
		t.Fatalf("collect did not remove the first file: %v", files)
	}
	if err := filesystem.SyncDir(s.o.FS, s.path("bulk")); err != nil { // make the removal durable, as it eventually would be
		t.Fatal(err)
	}
	crashed := fs.CrashClone(vfs.CrashCloneCfg{})
	mustClose(t, s)
	s = open(t, crashed)
	defer mustClose(t, s)
	l = logOf(t, s)
	first, _ := l.FirstIndex()
	last, _ := l.Tail()
	if last != 90 {
		t.Fatalf("the log is [%d, %d], want it to end at 90", first, last)
	}
	for i := first; i <= last; i++ {
		var e raft.Log
		if err := l.GetLog(i, &e); err != nil {
			t.Fatalf("entry %d: %v", i, err)
		}
	}
}
