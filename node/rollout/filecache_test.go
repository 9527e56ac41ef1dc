package rollout

import (
	"maps"
	"testing"

	"quorumta/cluster/control"
)

func TestFileIDsOfDroppedConfigurationsAreEvicted(t *testing.T) {
	r := &Manager{}
	for number := range uint64(10) {
		r.versions.Store(number, version{number: number})
	}
	h := &history{newest: control.Item{Number: 8}, configs: []control.Item{{Number: 7}, {Number: 8}}}
	if _, _, err := r.referencedFiles(t.Context(), h); err != nil {
		t.Fatal(err)
	}
	want := map[any]any{uint64(7): version{number: 7}, uint64(8): version{number: 8}, uint64(9): version{number: 9}}
	if got := maps.Collect(r.versions.Range); !maps.Equal(got, want) {
		t.Errorf("cached IDs = %v, want %v", got, want)
	}
}
