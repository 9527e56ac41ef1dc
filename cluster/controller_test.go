package cluster

import (
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/group"
	"quorumta/cluster/store"
	"quorumta/cluster/store/statedb"
)

// observedMachine calls observe after each entry, before its batch is stored.
type observedMachine struct {
	*controlMachine
	observe func()
}

func (m observedMachine) Apply(view group.View, batch group.Batch, entry group.Entry) []group.Result {
	defer m.observe()
	return m.controlMachine.Apply(view, batch, entry)
}

// A caller that sees a new map may read the content of its items immediately, so the map must not be ahead of the
// stored state.
func TestMapIsPublishedOnlyAfterItIsStored(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	s, err := store.Open(store.Options{Dir: "d", FS: vfs.NewMem(), MemoryBytes: 8 << 20, Log: log, OnFatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	state, err := s.State(0, "c1")
	if err != nil {
		t.Fatal(err)
	}
	first := control.Bootstrap([]control.Member{{Name: "n1", Incarnation: "i1"}}, 1, 1)
	change, err := control.Change{Events: []control.Event{{Kind: control.Bootstrapped, Map: &first}}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	node := &Node{}
	node.clusterMap = newMapCache(control.Map{}, node.ring)
	requireVersion := func(phase string, want uint64) {
		view := state.View()
		defer view.Close()
		if published, stored := node.Map().Version, controller.ReadMap(view).Version; published != want || stored != want {
			t.Errorf("%s, version %d is published and version %d is stored, want %d for both", phase, published, stored, want)
		}
	}
	group.NewFSM(group.FSMOptions{
		Machine:      observedMachine{&controlMachine{node: node}, func() { requireVersion("during the batch", 0) }},
		State:        state,
		AwaitDurable: func(uint64) error { return nil },
		BulkRef:      func(*raft.Log) (ref statedb.Ref, kept bool) { return ref, false },
		OnApplied:    func(time.Duration, int) {},
		Log:          log,
	}).Apply(&raft.Log{Index: 1, Term: 1, Type: raft.LogCommand, Data: change})
	requireVersion("after the batch", 1)
}
