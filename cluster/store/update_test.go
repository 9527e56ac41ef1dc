package store

import (
	"fmt"
	"maps"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"quorumta/internal/testenv"
)

// modelled pairs a state with a map of its expected rows.
type modelled struct {
	t     *rapid.T
	fs    *vfs.MemFS
	s     *Store
	st    *State
	want  map[string]string
	index uint64
}

func key(t *rapid.T) string { return fmt.Sprintf("k%02d", rapid.IntRange(0, 20).Draw(t, "key")) }

// update makes random changes and then commits or discards them.
func (m *modelled) update() {
	u := m.st.Update()
	want := maps.Clone(m.want)
	for range rapid.IntRange(0, 8).Draw(m.t, "steps") {
		k := key(m.t)
		value := fmt.Sprint(len(want), m.index)
		switch rapid.IntRange(0, 12).Draw(m.t, "step") {
		case 0:
			to := key(m.t)
			u.DeleteRange([]byte(k), []byte(to))
			maps.DeleteFunc(want, func(has, _ string) bool { return has >= k && has < to })
		case 1:
			if d := cmp.Diff(want, all(u)); d != "" {
				m.t.Fatalf("Scan differs from the model (-want +got):\n%s", d)
			}
		case 2, 3, 4, 5:
			u.Delete([]byte(k))
			delete(want, k)
		default:
			set := u.Set
			if _, ok := want[k]; !ok {
				set = u.Insert
			}
			set([]byte(k), []byte(value))
			want[k] = value
		}
		if rapid.IntRange(0, 2).Draw(m.t, "read") > 0 {
			continue // writes that are not read back take another path
		}
		if got, ok := u.Get([]byte(k)); ok != (want[k] != "") || string(got) != want[k] {
			m.t.Fatalf("%s is %q, want %q", k, got, want[k])
		}
	}
	if rapid.IntRange(0, 5).Draw(m.t, "end") == 0 {
		u.Discard()
		return
	}
	m.index++
	u.Commit(m.index, 1, chainOf(m.index))
	m.want = want
}

// Readers see all committed changes, whether they are buffered or in Pebble.
func TestUpdatesMatchModel(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	rapid.Check(t, func(rt *rapid.T) {
		m := &modelled{t: rt, fs: vfs.NewMem(), want: map[string]string{}}
		m.s = open(t, m.fs)
		m.st = stateOf(t, m.s)
		for range rapid.IntRange(1, 40).Draw(rt, "updates") {
			m.update()
			switch rapid.IntRange(0, 12).Draw(rt, "then") {
			case 0:
				mustClose(t, m.s)
				m.s = open(t, m.fs)
				m.st = stateOf(t, m.s)
			case 1, 2:
				if d := cmp.Diff(m.want, viewed(m.st)); d != "" {
					rt.Fatal(d)
				}
			}
		}
		if d := cmp.Diff(m.want, viewed(m.st)); d != "" {
			rt.Fatal(d)
		}
		mustClose(t, m.s)
	})
}
