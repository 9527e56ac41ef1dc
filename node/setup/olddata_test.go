package setup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"quorumta/cluster/control"
	"quorumta/config"
)

func TestInterruptedMoveIsCompleted(t *testing.T) {
	names := []string{"id", "fallback", "state", "log"}
	for done := range len(names) + 1 {
		f := &config.File{DataDir: filepath.Join(t.TempDir(), "data")}
		for i, name := range names {
			dir := f.DataDir
			if i < done {
				dir = filepath.Join(dir, movingDir)
			}
			if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if left, err := dataEntries(f.DataDir); err != nil || !slices.Equal(left, names[done:]) {
			t.Errorf("dataEntries() = %v, %v; want %v", left, err, names[done:])
		}
		moved, err := moveDataAside(f.DataDir, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if text, err := os.ReadFile(filepath.Join(moved, name)); string(text) != name {
				t.Errorf("after %d steps, the moved %s = %q, %v", done, name, text, err)
			}
		}
		if again, err := moveDataAside(f.DataDir, time.Now()); again != "" || err != nil {
			t.Errorf("the repeated moveDataAside() = %q, %v; want nothing moved", again, err)
		}
		if dirs, err := OldDataDirs(f); err != nil || !slices.Equal(dirs, []string{moved}) {
			t.Errorf("OldDataDirs() = %v, %v; want %s", dirs, err, moved)
		}
	}
}

func TestFormerMemberIsAdmitted(t *testing.T) {
	recovered := time.Unix(1_800_000_000, 0)
	former := FormerCluster{ID: "old", RecoveredAt: recovered, Members: []control.Member{
		{Name: "n1", Incarnation: "a", Issued: 1}, {Name: "w", Incarnation: "a", Issued: 1, Witness: true},
		{Name: "gone", Incarnation: "a", Issued: 1, Leaving: true},
	}}
	for _, x := range []struct {
		name, incarnation string
		witness           bool
		after             time.Duration
		want              bool
	}{
		{"n1", "a", false, time.Hour, true},
		{"w", "a", true, time.Hour, true},
		{"w", "a", false, time.Hour, false},
		{"n1", "earlier", false, time.Hour, false},
		{"n1", "a", false, formerMemberPeriod, false},
		{"gone", "a", false, time.Hour, false},
		{"n9", "a", false, time.Hour, false},
	} {
		cert := control.Certificate{Name: x.name, Incarnation: x.incarnation}
		if got := former.admits(cert, x.witness, recovered.Add(x.after)); got != x.want {
			t.Errorf("admits(%+v) = %v", x, got)
		}
		if (FormerCluster{}).admits(cert, x.witness, recovered) {
			t.Errorf("a node that was not recovered admits %+v", x)
		}
	}
}
