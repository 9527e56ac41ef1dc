package identity

import (
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func owner(files vfs.FS) Options {
	return Options{FS: files, Dir: "data", Name: "n1", Cluster: "c1", Incarnation: "i1"}
}

func mustOpen(t *testing.T, o Options) *Identity {
	t.Helper()
	p, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func write(t *testing.T, files vfs.FS, path string, text []byte) {
	t.Helper()
	f, err := files.Create(path, vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = f.Write(text)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, files vfs.FS, path string) []byte {
	t.Helper()
	f, err := files.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	return text
}

func TestStagesSurviveALossOfPower(t *testing.T) {
	files := vfs.NewCrashableMem()
	p := mustOpen(t, owner(files))
	if !p.IsNew() || p.RaftID() != "n1/i1" {
		t.Errorf("Fresh() = %v, RaftID() = %s, want true, n1/i1", p.IsNew(), p.RaftID())
	}
	for shard, stage := range map[uint16]Stage{0: StageBootstrapping, 1: StagePresent, 2: StageBlank, 3: StageDeleted, 4: StageDiverged} {
		if err := p.SetStage(stage, shard); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.SaveMap([]byte(`{"version":7}`)); err != nil {
		t.Fatal(err)
	}
	again := owner(files.CrashClone(vfs.CrashCloneCfg{}))
	again.Cluster, again.Incarnation = "", "" // the first-start data has been consumed
	q := mustOpen(t, again)
	if q.IsNew() || q.Cluster() != "c1" || q.RaftID() != "n1/i1" || !maps.Equal(q.id.Replicas, p.id.Replicas) {
		t.Errorf("identity after the crash = %+v, want it unchanged", q.id)
	}
	if got := q.Replicas(); !slices.Equal(got, []uint16{0, 1, 2, 4}) {
		t.Errorf("Replicas() = %v, want [0 1 2 4]", got)
	}
	if text, err := q.Map(); err != nil || string(text) != "{\"version\":7}\n" {
		t.Errorf("Map() = %q, %v, want the stored map", text, err)
	}
}

func TestOldIdentitiesAreRead(t *testing.T) {
	files := vfs.NewMem()
	if err := files.MkdirAll("data", 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, files, "data/id", []byte(`{"cluster":"c1","node":"n1","incarnation":"i1","shards":2,"founded":true}`))
	p := mustOpen(t, owner(files))
	if !p.PredatesMap() || p.Stage(1) != StagePresent || p.Stage(2) != StagePresent || p.Stage(0) != StageNone {
		t.Errorf("identity = %+v, want an old one with shards 1 and 2 held", p.id)
	}
}

// Every flipped byte and every truncation of the files is detected.
func TestDamagedIdentitiesAreRefused(t *testing.T) {
	files := vfs.NewMem()
	p := mustOpen(t, owner(files))
	if err := p.SetStage(StagePresent, 1, 2); err != nil {
		t.Fatal(err)
	}
	if err := p.SaveMap([]byte(`{"version":7}`)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"id", "map"} {
		whole := read(t, files, "data/"+name)
		for i := range whole {
			for _, damaged := range [][]byte{flipped(whole, i), whole[:i]} {
				write(t, files, "data/"+name, damaged)
				q, err := Open(owner(files))
				if err == nil {
					_, err = q.Map()
				}
				if err == nil {
					t.Fatalf("%s damaged at byte %d of %d: %q was accepted, want an error", name, i, len(whole), damaged)
				}
			}
		}
		write(t, files, "data/"+name, whole)
	}
}

func flipped(text []byte, i int) []byte {
	text = slices.Clone(text)
	text[i] ^= 4
	return text
}

func TestOpenRejectsAnotherOwnersDirectory(t *testing.T) {
	files := vfs.NewMem()
	mustOpen(t, owner(files))
	for _, c := range []struct {
		change   func(*Options)
		wantText string
	}{
		{func(o *Options) { o.Name = "n2" }, "belongs to node n1"},
		{func(o *Options) { o.Cluster = "c2" }, "belongs to cluster c1"},
		{func(o *Options) { o.Incarnation = "i2" }, "a different node with the same name"},
		{func(o *Options) { o.FS, o.Cluster = vfs.NewMem(), "" }, "cluster rejoin"},
	} {
		o := owner(files)
		c.change(&o)
		if _, err := Open(o); err == nil || !strings.Contains(err.Error(), c.wantText) {
			t.Errorf("Open() = %v, want an error containing %q", err, c.wantText)
		}
	}
	bare := vfs.NewMem()
	if err := bare.MkdirAll("data/log", 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(owner(bare)); err == nil || !strings.Contains(err.Error(), `identity file "id" is missing`) {
		t.Errorf("Open() of data without an id file = %v, want an error that says so", err)
	}
}
