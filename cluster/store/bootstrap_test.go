package store

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"

	"quorumta/cluster/store/backup"
	"quorumta/cluster/store/snapshot"
	"quorumta/internal/testenv"
)

// founding returns the bootstrap parameters of another cluster.
func founding(lineage byte) BootstrapOptions {
	return BootstrapOptions{Cluster: "c2", Configuration: configuration, StateID: [16]byte{lineage}}
}

// A backup of one cluster bootstraps another, with the same mail, its own identity, and a log that starts
// after a snapshot.
func TestBootstrapFromBackup(t *testing.T) {
	from := open(t, vfs.NewMem())
	defer mustClose(t, from)
	r := replicaOf(t, from, 3)
	r.fill(t)
	var file bytes.Buffer
	w := backup.NewWriter(t.Context(), &file, backup.Options{Cluster: "c1", CreatedAt: time.Now()})
	v := r.state.View()
	if _, err := w.Add(v); err != nil {
		t.Fatal(err)
	}
	v.Close()
	put(r.state, 41, "since", "the backup")
	if _, err := w.Close(); err != nil {
		t.Fatal(err)
	}
	_, sections, err := backup.Verify(bytes.NewReader(file.Bytes()))
	if err != nil || len(sections) != 1 {
		t.Fatalf("Verify = %v, %v, want one section", sections, err)
	}
	in, err := backup.NewReader(bytes.NewReader(file.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	section, err := in.Next()
	if err != nil {
		t.Fatal(err)
	}

	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	f := founding(0)
	f.StateID = backup.StateID("c2", sections[0])
	if err := s.Bootstrap(3, f, section); err != nil {
		t.Fatal(err)
	}
	crashed := fs.CrashClone(vfs.CrashCloneCfg{})
	if err := s.Bootstrap(3, f, section); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("second Found = %v, want ErrNotEmpty", err)
	}
	mustClose(t, s)
	s = open(t, crashed)
	defer mustClose(t, s)
	st, err := s.State(3, "c2")
	if err != nil {
		t.Fatal(err)
	}
	if sum(st) != sections[0].Digest || st.StateID() != f.StateID || st.Restoring() {
		t.Error("the state's digest or lineage is wrong, or its restore is unfinished")
	}
	if index, term := st.Applied(); index != 40 || term != 3 {
		t.Errorf("Applied() = %d, %d, want 40, 3", index, term)
	}
	snaps, err := s.Snapshots(3, st)
	if err != nil {
		t.Fatal(err)
	}
	list, err := snaps.List()
	if err != nil || len(list) != 1 || list[0].Index != 40 || !cmp.Equal(list[0].Configuration, configuration) {
		t.Errorf("List() = %v, %v, want one snapshot at 40 with the initial configuration", list, err)
	}
	l, err := s.Log(3)
	if err != nil {
		t.Fatal(err)
	}
	if tm, err := l.GetUint64([]byte("CurrentTerm")); tm != 3 || err != nil {
		t.Errorf("CurrentTerm = %d, %v, want 3", tm, err)
	}
	if _, err := s.State(3, "c1"); !errors.Is(err, ErrForeign) {
		t.Errorf("State with the old cluster ID = %v, want ErrForeign", err)
	}
}

// Power fails at each write of Bootstrap. The shard is then complete, refused or empty, and can be restored again.
func TestCrashWhileBootstrapping(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	b, want := streamOf(t, 100, 1)
	power := newPowerCuts()
	s := open(t, power.fs)
	clones := power.during(t, func() error { return s.Bootstrap(1, founding(7), bytes.NewReader(b)) })
	clones = append(clones, power.mem.CrashClone(vfs.CrashCloneCfg{})) // a completed Bootstrap is durable
	mustClose(t, s)
	var nothing, refused, whole int
	for _, clone := range clones {
		s := open(t, clone)
		st, err := s.State(1, "c2")
		if err != nil {
			t.Fatal(err)
		}
		index, _ := st.Applied()
		n, err := s.Snapshots(1, st)
		switch {
		case errors.Is(err, ErrPartlyRestored):
			refused++
		case err != nil:
			t.Fatal(err)
		case index == 100 && cmp.Equal(want, viewed(st)):
			if label, _ := n.LastIncluded(); label != 100 {
				t.Fatal("the restored shard has no snapshot at 100")
			}
			whole++
		case index == 0 && len(viewed(st)) == 0: // restoring, or untouched
			nothing++
		default:
			t.Fatalf("applied index is %d, want a complete or an empty state", index)
		}
		if err := s.Bootstrap(1, founding(7), bytes.NewReader(b)); err != nil && !errors.Is(err, ErrNotEmpty) {
			t.Fatal(err)
		}
		mustClose(t, s)
	}
	t.Logf("%d crashes left nothing, %d half, %d all", nothing, refused, whole)
	if nothing == 0 || refused == 0 || whole == 0 {
		t.Error("the crashes did not produce empty, refused and complete shards")
	}
}

// A truncated or corrupt stream creates no snapshot, so the shard is refused at startup. A valid stream can
// still be restored.
func TestBootstrapRejectsDamagedStream(t *testing.T) {
	good, want := streamOf(t, 100, 1)
	s := open(t, vfs.NewMem())
	defer mustClose(t, s)
	rng := rand.New(rand.NewPCG(5, 5))
	for i := range 30 {
		b := bytes.Clone(good)
		if at := rng.IntN(len(b)); i%2 == 0 {
			b = b[:at]
		} else {
			b[at] ^= 1 << rng.IntN(8)
		}
		if err := s.Bootstrap(1, founding(1), bytes.NewReader(b)); !errors.Is(err, snapshot.ErrInvalidStream) && !errors.Is(err, ErrForeign) {
			t.Fatalf("damage %d: Found = %v, want ErrBad or ErrForeign", i, err)
		}
	}
	if err := s.Bootstrap(2, founding(1), bytes.NewReader(good)); !errors.Is(err, ErrForeign) {
		t.Errorf("Found with another shard's stream = %v, want ErrForeign", err)
	}
	st, err := s.State(1, "c2")
	if err != nil {
		t.Fatal(err)
	}
	if !st.Restoring() || files(t, s) != "" {
		t.Errorf("after a damaged stream, snapshot files = %q, want none and an unfinished restore", files(t, s))
	}
	if err := s.Bootstrap(1, founding(2), io.Reader(bytes.NewReader(good))); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(want, viewed(st)); d != "" {
		t.Error(d)
	}
}
