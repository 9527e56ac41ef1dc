package rollout

import (
	"fmt"
	"maps"
	"testing"

	"quorumta/cluster/control"
)

func TestFileIDsOfDroppedConfigurationsAreEvicted(t *testing.T) {
	r := &Manager{}
	for number := range uint64(10) {
		r.filesOfItems.Store(number, fmt.Sprint(number))
	}
	h := &history{newest: control.Item{Number: 8}, configs: []control.Item{{Number: 7}, {Number: 8}}}
	if _, _, err := r.referencedFiles(t.Context(), h); err != nil {
		t.Fatal(err)
	}
	want := map[any]any{uint64(7): "7", uint64(8): "8", uint64(9): "9"}
	if got := maps.Collect(r.filesOfItems.Range); !maps.Equal(got, want) {
		t.Errorf("cached IDs = %v, want %v", got, want)
	}
}
