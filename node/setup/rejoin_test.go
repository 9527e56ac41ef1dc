package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
)

// TestInterruptedRejoinCanBeRepeated checks that a repeat returns the original result, and that an initial
// member or a node with data cannot rejoin.
func TestInterruptedRejoinCanBeRepeated(t *testing.T) {
	p := plan(t)
	if err := Write(p); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(p.Dir, "n1")
	f, err := config.Load(filepath.Join(dir, "quorumta.yaml"), "")
	if err != nil {
		t.Fatal(err)
	}
	refused := func(desc string) {
		t.Helper()
		if a, err := Rejoin(t.Context(), f, "v", 1); err == nil || !strings.Contains(err.Error(), "quorumta serve") {
			t.Errorf("%s: Rejoin() = %+v, %v; want an error suggesting quorumta serve", desc, a, err)
		}
	}
	refused("a founder")
	if err := os.Remove(filepath.Join(dir, FirstStartFile)); err != nil {
		t.Fatal(err)
	}
	first := FirstStart{Cluster: "c", Node: "n1", Joining: true, Members: f.Cluster.Members, Incarnations: map[string]string{"n1": "i"}}
	if err := first.Write(dir); err != nil {
		t.Fatal(err)
	}
	a, err := Rejoin(t.Context(), f, "v", 1)
	if err != nil || a.Cluster != "c" || a.Incarnation != "i" || len(a.Members) != 3 {
		t.Errorf("Rejoin() = %+v, %v; want cluster c, incarnation i, 3 members", a, err)
	}
	if err := os.MkdirAll(filepath.Join(f.DataDir, "log"), 0o700); err != nil {
		t.Fatal(err)
	}
	refused("a node with data")
}
