package store

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store/raftlog"
	"quorumta/internal/testenv"
)

// options returns the options of a test store that must not fail.
func options(t testing.TB, fs vfs.FS) Options {
	return Options{
		Dir:         "data",
		FS:          fs,
		MemoryBytes: 8 << 20,
		Log:         slog.New(slog.DiscardHandler),
		OnFatal:     func(err error) { t.Errorf("fatal: %v", err) },
	}
}

// open opens a store, which the caller must close.
func open(t testing.TB, fs vfs.FS) *Store {
	t.Helper()
	return openWith(t, options(t, fs))
}

func openWith(t testing.TB, o Options) *Store {
	t.Helper()
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func mustClose(t testing.TB, s *Store) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}

func logOf(t testing.TB, s *Store) *raftlog.Log {
	t.Helper()
	l, err := s.Log(1)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func stateOf(t testing.TB, s *Store) *State {
	t.Helper()
	st, err := s.State(1, "c1")
	if err != nil {
		t.Fatal(err)
	}
	return st
}

// newEntry returns an entry whose data is derived from its index and term.
func newEntry(index, term uint64, size int) *raft.Log {
	data := make([]byte, size)
	for i := range data {
		data[i] = byte(index*31 + term*7 + uint64(i))
	}
	return &raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: data}
}

func entries(first, last, term uint64, size int) []*raft.Log {
	var logs []*raft.Log
	for i := first; i <= last; i++ {
		logs = append(logs, newEntry(i, term, size))
	}
	return logs
}

func store(t testing.TB, l *raftlog.Log, logs ...*raft.Log) {
	t.Helper()
	if err := l.StoreLogs(logs); err != nil {
		t.Fatal(err)
	}
}

// Memtables and cache stay within MemoryBytes, however much is written.
func TestMemoryIsBounded(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer mustClose(t, s)
	l, st := logOf(t, s), stateOf(t, s)
	for i := uint64(1); i <= 200; i++ {
		store(t, l, newEntry(i, 1, 200<<10))
		put(st, i, string(rune(i)), string(make([]byte, 200<<10)))
		u := s.Usage()
		if total := int64(u.Log.Memtables+u.State.Memtables) + u.Cache; total > s.o.MemoryBytes {
			t.Fatalf("%d bytes of memory after entry %d exceed MemoryBytes: %+v", total, i, u)
		}
	}
	if err := s.FlushState(); err != nil {
		t.Fatal(err)
	}
	if u := s.Usage(); u.State.Flushed == 0 || u.State.WAL != 0 || u.BulkBytes < 30<<20 || u.Log.WAL == 0 || u.Log.Disk == 0 {
		t.Errorf("Usage() = %+v, want a flushed state without WAL, a log with WAL, and 30 MiB of bulk files", u)
	}
}

// On a full disk the ballast is deleted and the write succeeds.
func TestFullDiskUsesBallast(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	mem := vfs.NewMem()
	var full atomic.Bool
	o := options(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if _, err := mem.Stat("data/ballast"); full.Load() && err == nil && op.Kind == errorfs.OpFileWrite {
			return syscall.ENOSPC
		}
		return nil
	})))
	o.BallastBytes = 1 << 20
	s := openWith(t, o)
	defer mustClose(t, s)
	l := logOf(t, s)
	store(t, l, newEntry(1, 1, 1000))
	if u := s.Usage(); u.DiskFullCount != 0 || u.Reserve < 100<<20 {
		t.Errorf("Usage() = %+v, want no full disk and a reserve of at least 100 MiB", u)
	}
	full.Store(true)
	store(t, l, entries(2, 20, 1, 100_000)...)
	if u := s.Usage(); u.DiskFullCount == 0 || s.Err() != nil {
		t.Errorf("Full = %d and Err() = %v, want at least 1 and nil", u.DiskFullCount, s.Err())
	}
}

// Open fails if it cannot flush the replayed WAL, and no data is lost.
func TestOpenDoesNotWaitForAFlushThatFails(t *testing.T) {
	for _, file := range []string{".sst", "MANIFEST"} {
		for _, cause := range []error{syscall.ENOSPC, syscall.EIO} {
			t.Run(file+" "+cause.Error(), func(t *testing.T) {
				mem := vfs.NewCrashableMem()
				s := open(t, mem)
				store(t, logOf(t, s), entries(1, 5, 1, 100)...)
				mem = mem.CrashClone(vfs.CrashCloneCfg{})
				mustClose(t, s)
				o := options(t, errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
					if op.Kind == errorfs.OpFileWrite && strings.Contains(op.Path, file) {
						return cause
					}
					return nil
				})))
				o.OnFatal = func(error) {}
				if _, err := Open(o); !errors.Is(err, cause) {
					t.Fatalf("Open = %v, want %v", err, cause)
				}
				s = open(t, mem.CrashClone(vfs.CrashCloneCfg{}))
				defer mustClose(t, s)
				if last, _ := logOf(t, s).LastIndex(); last != 5 {
					t.Errorf("the log ends at %d, want 5", last)
				}
			})
		}
	}
}
