package rollout

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/store"
)

func TestUpdatesDisplaceOnlyUpdates(t *testing.T) {
	const limit = 8
	random := rand.New(rand.NewPCG(1, 2))
	var history []version
	var changes []uint64
	for number := uint64(1); number < 2000; number++ {
		if number == 1 || random.IntN(1+int(number/100)) == 0 {
			changes = append(changes, number)
		}
		history = append(history, version{number: number, settingsDigest: fmt.Sprint(len(changes))})
		dropped := versionsToDrop(history, func([]version) int { return limit })
		history = slices.DeleteFunc(history, func(v version) bool { return slices.Contains(dropped, v.number) })
		for _, want := range append(slices.Clone(changes[max(0, len(changes)-limit):]), number, max(1, number-1)) {
			if !slices.ContainsFunc(history, func(v version) bool { return v.number == want }) {
				t.Fatalf("the history lacks version %d after %d: %v", want, number, history)
			}
		}
		if len(history) > limit+retainedUpdates || len(history) < min(limit, int(number)) {
			t.Fatalf("the history has %d versions after %d", len(history), number)
		}
	}
}

func TestTableJobKeepsTheVersionsOfTheSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(t, 1).nodes[0]
		add := func(settings, files int) uint64 { // the node never loads these versions, whose files do not exist
			shared, err := config.ParseSharedPart(nil, []byte(store.WithFileSetID(sharedText(settings), fmt.Sprintf("f%031x", files))))
			x := control.Item{Name: configItem, Label: shared.Digest, By: "ann"}
			if err := errors.Join(err, n.storeConfig(t.Context(), x, shared.Text, n.history().newest.Number)); err != nil {
				t.Fatal(err)
			}
			return n.history().newest.Number
		}
		wanted := []uint64{add(1, 0), add(2, 0)}
		var updates []uint64
		for i := range retainedConfigs + 2 {
			updates = append(updates, add(2, i+1))
		}
		for _, number := range append(wanted, updates[len(updates)-2:]...) {
			if _, err := n.history().find(number); err != nil {
				t.Error(err)
			}
		}
		if got := len(n.List()); got != retainedConfigs {
			t.Errorf("the history has %d versions, want %d", got, retainedConfigs)
		}
	})
}
