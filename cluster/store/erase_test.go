package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store/raftlog"
	"quorumta/internal/testenv"
)

// markerLength is the length of the random prefix by which a value is found in files.
const markerLength = 16

// filesWith returns the files below dir that contain the marker, and the size of all files.
func filesWith(t *testing.T, fs vfs.FS, dir string, markers ...[]byte) (found []string, total int) {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		if info, err := fs.Stat(path); err == nil && info.IsDir() {
			below, size := filesWith(t, fs, path, markers...)
			found, total = append(found, below...), total+size
			continue
		}
		f, err := fs.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(f)
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		total += len(data)
		if slices.ContainsFunc(markers, func(m []byte) bool { return bytes.Contains(data, m) }) {
			found = append(found, path)
		}
	}
	return found, total
}

// mailShard writes and deletes content in one shard as the queue does.
type mailShard struct {
	t       *testing.T
	log     *raftlog.Log
	state   *State
	random  *rand.ChaCha8
	last    uint64
	live    map[string][]byte
	deleted [][]byte // markers
}

func openMailShard(t *testing.T, s *Store, shard uint16) *mailShard {
	t.Helper()
	log, err := s.Log(shard)
	if err != nil {
		t.Fatal(err)
	}
	state, err := s.State(shard, "c1")
	if err != nil {
		t.Fatal(err)
	}
	return &mailShard{t: t, log: log, state: state, random: rand.NewChaCha8([32]byte{byte(shard)}), live: map[string][]byte{}}
}

// apply appends an entry and applies it with change.
func (m *mailShard) apply(data []byte, change func(u *Update, data []byte)) {
	m.last++
	store(m.t, m.log, &raft.Log{Index: m.last, Term: 1, Type: raft.LogCommand, Data: data})
	u := m.state.Update()
	change(u, useEntry(m.t, m.log, u, m.last).Data)
	u.Set(fmt.Appendf(nil, "x%08d", m.last), []byte("history"))
	u.Commit(m.last, 1, chainOf(m.last))
}

func (m *mailShard) accept(size int) (key string) {
	key = fmt.Sprintf("%c%08d", ContentPrefix, m.last)
	m.live[key] = make([]byte, size)
	_, _ = m.random.Read(m.live[key])
	m.apply(m.live[key], func(u *Update, data []byte) { u.Insert([]byte(key), data) })
	return key
}

func (m *mailShard) remove(key string) {
	m.deleted = append(m.deleted, m.live[key][:markerLength])
	delete(m.live, key)
	m.apply([]byte("remove"), func(u *Update, _ []byte) { u.Delete([]byte(key)) })
}

// compactLog deletes all entries but the last, as a replica does after a snapshot.
func (m *mailShard) compactLog() {
	if m.last == 0 {
		return
	}
	if err := errors.Join(m.state.store.FlushState(), m.log.DeleteRange(0, m.last-1)); err != nil {
		m.t.Error(err)
	}
}

func (m *mailShard) checkLive(state *State) {
	m.t.Helper()
	for key, want := range m.live {
		if got, _ := state.Get([]byte(key)); !bytes.Equal(got, want) {
			m.t.Errorf("%s has %d bytes, want the original %d", key, len(got), len(want))
		}
	}
}

// reclaimFor runs the reclaimer for a span of virtual time.
func reclaimFor(s *Store, d time.Duration, compactLogs func()) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	never := func() bool { return false }
	s.Reclaim(ctx, ReclaimOptions{CompactLogs: compactLogs, StepBytes: 1 << 20, LowOnDisk: never, SlowDisk: never})
	synctest.Wait()
}

// Deleted content of every size leaves all files, wherever flushes, compactions and open views
// have left it, and the content next to it stays intact.
func TestDeletedContentLeavesEveryFile(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for seed := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			fs, r := vfs.NewMem(), rand.New(rand.NewPCG(seed, 0))
			s := open(t, fs)
			defer mustClose(t, s)
			shards := []*mailShard{openMailShard(t, s, 1), openMailShard(t, s, 2)}
			compactLogs := func() { shards[0].compactLog(); shards[1].compactLog() }
			for round := range 3 {
				view := shards[0].state.View()
				for range 150 {
					m := shards[r.IntN(2)]
					switch keys, n := slices.Sorted(maps.Keys(m.live)), r.IntN(100); {
					case n < 55 || len(keys) == 0:
						m.accept([]int{200, 2_000, 20_000, 150_000}[r.IntN(4)])
					case n < 94:
						m.remove(keys[r.IntN(len(keys))])
					case n < 96:
						m.compactLog()
					case n < 98:
						view.Close()
						view = m.state.View()
					default:
						if err := s.state.Compact(t.Context(), []byte{0}, []byte{1}, false); err != nil {
							t.Fatal(err)
						}
					}
				}
				view.Close()
				reclaimFor(s, 30*time.Second, compactLogs)
				if found, _ := filesWith(t, fs, "data", slices.Concat(shards[0].deleted, shards[1].deleted)...); len(found) > 0 {
					t.Fatalf("seed %d, round %d: deleted content is in %v", seed, round, found)
				}
				for _, m := range shards {
					m.checkLive(m.state)
				}
			}
		})
	}
}

// A log that cannot be compacted, such as that of a stopped replica, pins no file and loses no
// entry. A crash at any point of the pass loses nothing either.
func TestAStoppedLogPinsNoFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewCrashableMem()
		crashes := make(chan *vfs.MemFS, 1000)
		var armed atomic.Bool
		s := open(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if armed.Load() && (op.Kind == errorfs.OpRemove || op.Kind == errorfs.OpCreate) {
				crashes <- fs.CrashClone(vfs.CrashCloneCfg{})
				crashes <- fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
			}
			return nil
		})))
		stopped, busy := openMailShard(t, s, 1), openMailShard(t, s, 2)
		want := stopped.live[stopped.accept(100_000)]
		busy.accept(100_000) // deferred for a long time
		for range 40 {
			busy.remove(busy.accept(100_000))
		}
		busy.compactLog()
		armed.Store(true)
		reclaimFor(s, 30*time.Second, busy.compactLog)
		armed.Store(false)
		if found, total := filesWith(t, fs, "data", busy.deleted...); len(found) > 0 || total > 2<<20 {
			t.Errorf("the files take %d bytes, and deleted content is in %v", total, found)
		}
		mustClose(t, s)
		crashes <- fs
		close(crashes)
		for crashed := range crashes {
			s := open(t, crashed)
			again := openMailShard(t, s, 1)
			var e raft.Log
			if err := again.log.GetLog(1, &e); err != nil || !bytes.Equal(e.Data, want) {
				t.Errorf("the entry has %d bytes, want %d: %v", len(e.Data), len(want), err)
			}
			stopped.checkLive(again.state)
			busy.checkLive(openMailShard(t, s, 2).state)
			mustClose(t, s)
		}
	})
}

// Once everything is erased, the reclaimer does not touch the disk.
func TestAnIdleStoreIsNotWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var writes atomic.Int64
		s := open(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				writes.Add(1)
			}
			return nil
		})))
		defer mustClose(t, s)
		m := openMailShard(t, s, 1)
		for _, size := range []int{200, 2_000, 100_000} {
			m.accept(size)
			key := m.accept(size)
			m.compactLog()
			m.remove(key)
		}
		m.compactLog()
		reclaimFor(s, time.Minute, func() {})
		before := writes.Load()
		reclaimFor(s, 10*time.Minute, func() {})
		if n := writes.Load() - before; n > 0 {
			t.Errorf("%d writes in ten idle minutes, want none", n)
		}
	})
}

// On a node that is never quiet, growth alone bounds the bulk files, and deleted content is
// erased within three minutes.
func TestABusyStoreIsReclaimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		s := open(t, fs)
		defer mustClose(t, s)
		idle, busy := openMailShard(t, s, 1), openMailShard(t, s, 2)
		idle.accept(100_000)
		for _, size := range []int{200, 2_000, 100_000} {
			key := busy.accept(size)
			busy.compactLog()
			busy.remove(key)
		}
		early := busy.deleted
		turn := make(chan struct{}, 1) // held while a mailShard is used
		done := make(chan struct{})
		go func() {
			defer close(done)
			reclaimFor(s, 3*time.Minute, func() { turn <- struct{}{}; busy.compactLog(); <-turn })
		}()
		for range 3 * 60 * 2 {
			turn <- struct{}{}
			busy.remove(busy.accept(800_000))
			<-turn
			if size := s.db.Files.Size(); size > 8<<20 {
				t.Fatalf("the bulk files take %d bytes, want at most 8 MiB", size)
			}
			time.Sleep(499 * time.Millisecond)
		}
		<-done
		if found, _ := filesWith(t, fs, "data", early...); len(found) > 0 {
			t.Errorf("deleted content is in %v", found)
		}
		idle.checkLive(idle.state)
	})
}

// Dropping a shard leaves virtual tables, whose files still contain it. They are rewritten
// once, and the store then comes to rest.
func TestADroppedShardLeavesEveryFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		s := open(t, fs)
		defer mustClose(t, s)
		kept, dropped := openMailShard(t, s, 1), openMailShard(t, s, 2)
		var markers [][]byte
		for range 20 {
			kept.accept(2_000)
			for _, size := range []int{500, 500, 2_000} {
				markers = append(markers, dropped.live[dropped.accept(size)][:markerLength])
			}
		}
		if err := errors.Join(s.log.Compact(t.Context(), []byte{0}, []byte{1}, false), s.FlushState(), s.Drop(2), s.log.Flush()); err != nil {
			t.Fatal(err)
		}
		if ranges, err := virtualRanges(s.log); err != nil || len(ranges) == 0 {
			t.Fatalf("the log has no virtual table: %v", err)
		}
		reclaimFor(s, time.Minute, func() {})
		if found, _ := filesWith(t, fs, "data", markers...); len(found) > 0 || !s.erasure.complete {
			t.Errorf("the dropped shard is in %v; complete: %v", found, s.erasure.complete)
		}
		if written := s.erasure.logBlobs.written.Load(); written > 1<<20 {
			t.Errorf("%d bytes were rewritten for 40 kB of entries", written)
		}
		kept.checkLive(kept.state)
	})
}
