package store

import (
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/snapshot"
	"quorumta/internal/testenv"
)

// replica holds all parts of one shard.
type replica struct {
	log   *raftlog.Log
	state *State
	mark  *raftlog.HighWaterMark
	snaps *snapshot.Store
}

func replicaOf(t testing.TB, s *Store, shard uint16) replica {
	t.Helper()
	r, err := tryReplica(s, shard)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func tryReplica(s *Store, shard uint16) (r replica, err error) {
	if r.log, err = s.Log(shard); err != nil {
		return r, err
	}
	if r.state, err = s.State(shard, "c1"); err != nil {
		return r, err
	}
	if r.snaps, err = s.Snapshots(shard, r.state); err != nil {
		return r, err
	}
	r.mark, err = s.Mark(shard)
	return r, err
}

// fill gives a shard a log of 50 entries, a vote, a state and a marker at 30.
func (r replica) fill(t testing.TB) {
	t.Helper()
	store(t, r.log, entries(1, 50, 3, 3000)...)
	if err := errors.Join(r.log.SetUint64([]byte("CurrentTerm"), 3), r.mark.Lower(3, 50)); err != nil {
		t.Fatal(err)
	}
	filled(t, r.state, 40, uint64(r.state.shard))
	if err := r.state.store.FlushState(); err != nil {
		t.Fatal(err)
	}
	k, err := r.snaps.Create(1, 30, 3, configuration, 1, nil)
	if err := errors.Join(err, k.Close()); err != nil {
		t.Fatal(err)
	}
}

// empty checks that the shard has no data.
func (r replica) empty(t testing.TB) {
	t.Helper()
	if index, _ := r.log.Tail(); index != 0 {
		t.Errorf("the log ends at %d, want an empty log", index)
	}
	if _, err := r.log.Get([]byte("CurrentTerm")); err == nil {
		t.Error("CurrentTerm is still set")
	}
	if index, _ := r.state.Applied(); index != 0 || len(viewed(r.state)) != 0 {
		t.Errorf("the state has applied %d or has rows, want an empty state", index)
	}
	if index, _ := r.snaps.LastIncluded(); index != 0 {
		t.Errorf("there is a snapshot at %d, want none", index)
	}
	if _, index := r.mark.Value(); index != 0 {
		t.Errorf("the mark is %d, want 0", index)
	}
}

func TestDropLeavesTheOtherShards(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	for shard := range uint16(3) {
		replicaOf(t, s, shard).fill(t)
	}
	old := replicaOf(t, s, 1)
	want := viewed(replicaOf(t, s, 2).state)
	if err := s.Drop(1); err != nil {
		t.Fatal(err)
	}
	for op, err := range map[string]error{
		"append": old.log.StoreLog(newEntry(51, 3, 1)),
		"vote":   old.log.SetUint64([]byte("CurrentTerm"), 4),
		"raise":  old.state.RaiseApplied(50, 3),
	} {
		if !errors.Is(err, raftlog.ErrDropped) {
			t.Errorf("%s after Drop = %v, want ErrDropped", op, err)
		}
	}
	if err := old.mark.Lower(3, 50); err == nil {
		t.Error("Lower succeeded on a dropped mark")
	}
	crashed := fs.CrashClone(vfs.CrashCloneCfg{})
	again := replicaOf(t, s, 1)
	again.empty(t)
	again.fill(t)
	mustClose(t, s)
	s = open(t, crashed)
	defer mustClose(t, s)
	replicaOf(t, s, 1).empty(t)
	for _, shard := range []uint16{0, 2} {
		r := replicaOf(t, s, shard)
		if index, _ := r.log.Tail(); index != 50 {
			t.Errorf("the log of shard %d ends at %d, want 50", shard, index)
		}
		if label, _ := r.snaps.LastIncluded(); label != 30 {
			t.Errorf("the snapshot of shard %d is at %d, want 30", shard, label)
		}
		if _, index := r.mark.Value(); index != 50 {
			t.Errorf("the mark of shard %d is %d, want 50", shard, index)
		}
	}
	if d := cmp.Diff(want, viewed(replicaOf(t, s, 2).state)); d != "" {
		t.Error(d)
	}
}

// An open view keeps its data when the shard is dropped.
func TestViewsOutliveTheDrop(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer mustClose(t, s)
	r := replicaOf(t, s, 1)
	r.fill(t)
	v := r.state.View()
	want := v.SHA256()
	if err := s.Drop(1); err != nil {
		t.Fatal(err)
	}
	if got := v.SHA256(); got != want {
		t.Errorf("Drop changed the view's digest from %x to %x", want, got)
	}
	v.Close()
	replicaOf(t, s, 1).empty(t)
}

// Power fails at each write of a Drop. The replica is then intact, gone, or refused, for example because its
// log is below its mark. Another Drop completes the deletion.
func TestCrashWhileDropping(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	power := newPowerCuts()
	s := open(t, power.fs)
	replicaOf(t, s, 1).fill(t)
	replicaOf(t, s, 2).fill(t)
	clones := power.during(t, func() error { return s.Drop(1) })
	mustClose(t, s)
	refused := 0
	for _, clone := range clones {
		s := open(t, clone)
		r, err := tryReplica(s, 1)
		if err != nil {
			refused++
		} else {
			last, _ := r.log.Tail()
			_, marked := r.mark.Value()
			applied, _ := r.state.Applied()
			switch {
			case last == 50 && marked == 50 && applied == 40: // intact
			case last < marked:
				refused++
			default:
				r.empty(t)
			}
		}
		if err := s.Drop(1); err != nil {
			t.Fatal(err)
		}
		replicaOf(t, s, 1).empty(t)
		if n := len(viewed(replicaOf(t, s, 2).state)); n == 0 {
			t.Error("the other shard is empty")
		}
		mustClose(t, s)
	}
	if refused == 0 {
		t.Error("no crash left a partly dropped replica")
	}
}

// A shard with a damaged snapshot label and mark can be dropped and recreated.
func TestDropOfADamagedShard(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	replicaOf(t, s, 1).fill(t)
	mustClose(t, s)
	names, err := fs.List("data/snapshots/1")
	if err != nil || len(names) != 1 {
		t.Fatalf("snapshot files = %q, %v, want one", names, err)
	}
	for _, path := range []string{"data/snapshots/1/" + names[0], "data/marks/marks"} {
		overwrite(t, fs, path, func(b []byte) []byte {
			for i := range b {
				b[i] ^= 0x10
			}
			return b
		})
	}
	s = open(t, fs)
	defer mustClose(t, s)
	if _, err := tryReplica(s, 1); err == nil {
		t.Fatal("a damaged replica was opened")
	}
	if err := s.Drop(1); err != nil {
		t.Fatal(err)
	}
	r := replicaOf(t, s, 1)
	r.empty(t)
	r.fill(t)
	if err := r.log.GetLog(50, new(raft.Log)); err != nil {
		t.Error(err)
	}
}

// overwrite replaces a file's contents with f's result.
func overwrite(t testing.TB, fs vfs.FS, path string, f func([]byte) []byte) {
	t.Helper()
	old, err := fs.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(old)
	if err = errors.Join(err, old.Close()); err != nil {
		t.Fatal(err)
	}
	file, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	_, err = file.Write(f(b))
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		t.Fatal(fmt.Errorf("overwrite %s: %w", path, err))
	}
}
