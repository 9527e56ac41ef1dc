package store

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store/snapshot"
)

func snapshotsOf(t testing.TB, s *Store) *snapshot.Store {
	t.Helper()
	n, err := s.Snapshots(1, stateOf(t, s))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

var configuration = raft.Configuration{Servers: []raft.Server{{ID: "n1-x", Address: "10.0.0.1:7900"}}}

func create(t testing.TB, n *snapshot.Store, index uint64) raft.SnapshotSink {
	t.Helper()
	k, err := n.Create(1, index, 3, configuration, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// receive writes a snapshot's data in small pieces and closes the sink.
func receive(t testing.TB, n *snapshot.Store, index uint64, b []byte) (string, error) {
	t.Helper()
	k := create(t, n, index)
	if _, err := io.CopyBuffer(k, struct{ io.Reader }{bytes.NewReader(b)}, make([]byte, 3000)); err != nil {
		return "", errors.Join(err, k.Cancel())
	}
	return k.ID(), k.Close()
}

// files returns the extensions of the files in shard 1's snapshot directory.
func files(t testing.TB, s *Store) string {
	t.Helper()
	names, err := s.o.FS.List(s.path("snapshots", "1"))
	if err != nil {
		t.Fatal(err)
	}
	var kinds []string
	for _, n := range names {
		kinds = append(kinds, n[strings.IndexByte(n, '.')+1:])
	}
	return strings.Join(kinds, " ")
}

func readAll(t testing.TB, n *snapshot.Store, id string) (*raft.SnapshotMeta, []byte) {
	t.Helper()
	meta, r, err := n.Open(id)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(r)
	if err = errors.Join(err, r.Close()); err != nil || int64(len(b)) != meta.Size {
		t.Fatalf("read %d bytes, want %d: %v", len(b), meta.Size, err)
	}
	return meta, b
}

func TestMarkerStreamsLiveState(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	st, n := stateOf(t, s), snapshotsOf(t, s)
	filled(t, st, 10, 1)
	if err := create(t, n, 11).Close(); err == nil {
		t.Error("a marker beyond the durable index was created")
	}
	if i, _ := n.LastIncluded(); i != 0 || files(t, s) != "" {
		t.Errorf("label is %d and files are %q, want none", i, files(t, s))
	}
	if err := errors.Join(st.RaiseApplied(12, 3), s.FlushState(), create(t, n, 11).Close(), create(t, n, 12).Close()); err != nil {
		t.Fatal(err)
	}
	put(st, 13, "newer", "than the label")
	mustClose(t, s)
	s = open(t, fs)
	defer mustClose(t, s)
	st, n = stateOf(t, s), snapshotsOf(t, s)
	if i, tm := n.LastIncluded(); i != 12 || tm != 3 || files(t, s) != "label" {
		t.Errorf("label is %d of term %d and files are %q, want 12, 3 and only a label", i, tm, files(t, s))
	}
	if _, _, _, ok := n.PendingRestore(); ok {
		t.Error("Received() reports a marker")
	}
	list, err := n.List()
	if err != nil || len(list) != 1 {
		t.Fatalf("List() returned %d snapshots, %v, want 1", len(list), err)
	}
	meta, b := readAll(t, n, list[0].ID)
	if meta.Index != 12 || meta.Term != 3 || meta.ConfigurationIndex != 1 || !cmp.Equal(meta.Configuration, configuration) {
		t.Errorf("metadata = %+v, want index 12, term 3 and the original configuration", meta)
	}
	other := open(t, vfs.NewMem())
	defer mustClose(t, other)
	to := stateOf(t, other)
	if err := to.Restore(bytes.NewReader(b)); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(viewed(st), viewed(to)); d != "" {
		t.Error(d)
	}
}

func TestMarkerStreamCanBeClosedEarly(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer mustClose(t, s)
	st, n := stateOf(t, s), snapshotsOf(t, s)
	filled(t, st, 10, 1)
	k := create(t, n, 10)
	if err := errors.Join(s.FlushState(), k.Close()); err != nil {
		t.Fatal(err)
	}
	_, r, err := n.Open(k.ID())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(r, make([]byte, 100)); err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestReceivedSnapshotBecomesMarker(t *testing.T) {
	b, want := streamOf(t, 105, 1)
	fs := vfs.NewMem()
	s := open(t, fs)
	n := snapshotsOf(t, s)
	id, err := receive(t, n, 100, b)
	if err != nil {
		t.Fatal(err)
	}
	// A marker that was in progress when the snapshot arrived does not replace it.
	if err := create(t, n, 0).Close(); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	s = open(t, fs)
	st, n := stateOf(t, s), snapshotsOf(t, s)
	got, index, term, ok := n.PendingRestore()
	if got != id || index != 100 || term != 3 || !ok {
		t.Fatalf("Received() = %q, %d, %d, %v, want the snapshot at 100 of term 3", got, index, term, ok)
	}
	if err := n.MarkRestored(id); err == nil {
		t.Error("Restored succeeded before the snapshot was restored")
	}
	if _, data := readAll(t, n, id); !bytes.Equal(data, b) {
		t.Error("the data has changed")
	}
	_, r, err := n.Open(id)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(st.Restore(r), r.Close()); err != nil {
		t.Fatal(err)
	}
	if _, _, _, ok := n.PendingRestore(); ok {
		t.Error("Received() still reports a restored snapshot")
	}
	mustClose(t, s) // before Restored
	s = open(t, fs)
	defer mustClose(t, s)
	st, n = stateOf(t, s), snapshotsOf(t, s)
	if files(t, s) != "label" {
		t.Errorf("files are %q, want only a label", files(t, s))
	}
	if i, _ := n.LastIncluded(); i != 100 {
		t.Errorf("label is %d, want 100", i)
	}
	if d := cmp.Diff(want, viewed(st)); d != "" {
		t.Error(d)
	}
	if _, data := readAll(t, n, id); !bytes.Equal(data, b) {
		t.Error("the marker's stream differs from the received one")
	}
}

func TestInvalidReceivedSnapshotIsRejected(t *testing.T) {
	good, _ := streamOf(t, 100, 1)
	s := open(t, vfs.NewMem())
	defer mustClose(t, s)
	n := snapshotsOf(t, s)
	bad := bytes.Clone(good)
	bad[len(bad)/2] ^= 1
	for name, c := range map[string]struct {
		index uint64
		data  []byte
		want  error
	}{
		"changed":      {100, bad, snapshot.ErrInvalidStream},
		"cut short":    {100, good[:len(good)-1], snapshot.ErrInvalidStream},
		"longer":       {100, append(bytes.Clone(good), 0), snapshot.ErrInvalidStream},
		"behind label": {101, good, snapshot.ErrBehind},
	} {
		if _, err := receive(t, n, c.index, c.data); !errors.Is(err, c.want) {
			t.Errorf("%s: receive = %v, want %v", name, err, c.want)
		}
		if f := files(t, s); f != "" {
			t.Errorf("%s: files %q are left", name, f)
		}
	}
	k := create(t, n, 100)
	if _, err := k.Write(good[:5000]); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(k.Cancel(), k.Cancel(), k.Close()); err != nil || files(t, s) != "" {
		t.Errorf("Cancel = %v and files are %q, want nil and none", err, files(t, s))
	}
	if err := create(t, n, 5).Cancel(); err != nil {
		t.Error(err)
	}
	if _, _, err := n.Open(k.ID()); err == nil {
		t.Error("a cancelled snapshot was opened")
	}
}

func TestSnapshotsRemoveLeftovers(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	st, n := stateOf(t, s), snapshotsOf(t, s)
	put(st, 10, "a", "1")
	if err := errors.Join(s.FlushState(), create(t, n, 10).Close()); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"0000000000000009-3-100.data", "0000000000000009-3-100.label.tmp"} {
		f, err := fs.Create(s.path("snapshots", "1", name), vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	mustClose(t, s)
	s = open(t, fs)
	defer mustClose(t, s)
	snapshotsOf(t, s)
	if f := files(t, s); f != "label" {
		t.Errorf("files are %q, want only a label", f)
	}
}

func TestSnapshotsRefuseAnotherLineage(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	st, n := stateOf(t, s), snapshotsOf(t, s)
	put(st, 10, "a", "1")
	b := streamed(t, st)
	if err := errors.Join(s.FlushState(), create(t, n, 10).Close()); err != nil {
		t.Fatal(err)
	}
	// Give the same state a new lineage, as for a restored backup.
	b = renamed(t, b, 8)
	if err := st.Restore(bytes.NewReader(b)); err != nil {
		t.Fatal(err)
	}
	if i, _ := st.Applied(); i != 8 || st.StateID() != [16]byte{1} {
		t.Errorf("applied index is %d, want 8 with the new lineage", i)
	}
	mustClose(t, s)
	s = open(t, fs)
	defer mustClose(t, s)
	if _, err := s.Snapshots(1, stateOf(t, s)); !errors.Is(err, snapshot.ErrStateIDMismatch) {
		t.Errorf("Snapshots = %v, want ErrLineage", err)
	}
}

// renamed returns a copy of a stream with another lineage and applied index.
func renamed(t testing.TB, b []byte, applied uint64) []byte {
	t.Helper()
	in := snapshot.NewReader(bytes.NewReader(b))
	h, err := in.Header()
	if err != nil {
		t.Fatal(err)
	}
	h.StateID, h.Applied = [16]byte{1}, applied
	var out bytes.Buffer
	w := snapshot.NewWriter(&out, h)
	if err := in.ReadPairs(w.WritePair); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// slowLabels is a file system that blocks the creation of a label until let is closed.
type slowLabels struct {
	vfs.FS
	came, let chan struct{}
}

func (s slowLabels) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.Contains(name, ".label") {
		s.came <- struct{}{}
		<-s.let
	}
	return s.FS.Create(name, c)
}

// A follower reads the label on every append. That read neither waits for a label being written nor sees one
// that is not durable.
func TestLabelIsReadWhileTheNextIsWritten(t *testing.T) {
	disk := slowLabels{vfs.NewMem(), make(chan struct{}), make(chan struct{})}
	s := open(t, disk)
	defer mustClose(t, s)
	st, n := stateOf(t, s), snapshotsOf(t, s)
	if err := errors.Join(st.RaiseApplied(12, 3), s.FlushState()); err != nil {
		t.Fatal(err)
	}
	sink, closed, read := create(t, n, 12), make(chan error), make(chan uint64, 1)
	go func() { closed <- sink.Close() }()
	<-disk.came
	go func() { index, _ := n.LastIncluded(); read <- index }()
	select {
	case index := <-read:
		if index != 0 {
			t.Errorf("Label() = %d before it is durable, want 0", index)
		}
	case <-time.After(20 * time.Second):
		t.Error("Label() blocked while a label was being written")
	}
	close(disk.let)
	if err := <-closed; err != nil {
		t.Fatal(err)
	}
	if index, _ := n.LastIncluded(); index != 12 {
		t.Errorf("Label() = %d after Close, want 12", index)
	}
}
