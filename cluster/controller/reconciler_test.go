package controller_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/identity"
	"quorumta/cluster/store"
)

const self = "n1/i"

// node is a fake Host with a replica of shard 1. It records the keeper's calls.
type node struct {
	t        *testing.T
	identity *identity.Identity
	open     map[uint16]*replica
	answers  []bool // the leader's responses in order; false afterward
	done     []string
	asideErr error
	keeper   *controller.Reconciler
}

type replica struct {
	shard   uint16
	sealed  uint64
	reason  error
	poison  uint64
	resumed bool
}

func (r *replica) Shard() uint16               { return r.shard }
func (r *replica) SealedVersion() uint64       { return r.sealed }
func (r *replica) StopReason() (uint64, error) { return r.poison, r.reason }
func (r *replica) Resume() error {
	r.resumed = true
	return nil
}

func newNode(t *testing.T) *node {
	t.Helper()
	p, err := identity.Open(identity.Options{FS: vfs.NewMem(), Dir: "data", Name: "n1", Cluster: "c", Incarnation: "i"})
	if err == nil {
		err = p.SetStage(identity.StagePresent, 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	n := &node{t: t, identity: p, open: map[uint16]*replica{1: {shard: 1}}}
	n.keeper = controller.NewReconciler(controller.ReconcilerOptions{
		Self: self, Identity: p, Log: slog.New(slog.DiscardHandler),
		Host: n,
		SetAside: func(shard uint16, _ time.Time) (string, error) {
			n.record("set aside", shard)
			return "", n.asideErr
		},
		IsReleased: func(context.Context, controller.ReleaseRequest) bool {
			n.record("ask", 1)
			yes := len(n.answers) > 0 && n.answers[0]
			n.answers = n.answers[min(1, len(n.answers)):]
			return yes
		},
	})
	return n
}

func (n *node) Replicas() (all []controller.Replica) {
	for _, r := range n.open {
		all = append(all, r)
	}
	return all
}

func (n *node) Open(s control.Shard) error {
	n.record("open", s.ID)
	n.open[s.ID] = &replica{shard: s.ID, sealed: s.SealedVersion}
	return nil
}

func (n *node) Close(shard uint16) bool {
	r := n.open[shard]
	delete(n.open, shard)
	if r != nil {
		n.record("close", shard)
	}
	return r != nil
}

func (n *node) Drop(shard uint16) error {
	n.record("drop", shard)
	if stage := n.identity.Stage(shard); stage != identity.StageDropping {
		n.t.Errorf("Drop() was called at stage %q, want Dropping", stage)
	}
	return nil
}

func (n *node) record(desc string, shard uint16) {
	n.done = append(n.done, fmt.Sprint(desc, " ", shard))
}

// action runs the keeper on a map with only shard 1, and returns its calls.
func (n *node) action(s control.Shard) []string {
	s.ID, n.done = 1, nil
	n.keeper.Reconcile(n.t.Context(), control.Map{Version: 9, NextShardID: 2, Shards: []control.Shard{s}})
	return n.done
}

func (n *node) want(got []string, want ...string) {
	n.t.Helper()
	if !slices.Equal(got, want) {
		n.t.Errorf("calls = %v, want %v", got, want)
	}
}

var (
	ours   = control.Shard{Replicas: []string{self}}
	theirs = control.Shard{Replicas: []string{"n2/i"}}
)

// A replica is deleted only on a confirmation requested after it was closed, because an open replica may have
// become a voter again.
func TestReplicaIsClosedBeforeReleaseIsConfirmed(t *testing.T) {
	n := newNode(t)
	n.want(n.action(theirs), "ask 1")
	n.answers = []bool{true, false}
	n.want(n.action(theirs), "ask 1", "close 1", "ask 1", "open 1")
	if stage := n.identity.Stage(1); stage != identity.StagePresent {
		t.Errorf("stage after being needed again = %q, want Held", stage)
	}
	n.answers = []bool{true, true}
	n.want(n.action(theirs), "ask 1", "close 1", "ask 1", "drop 1")
	if stage := n.identity.Stage(1); stage != identity.StageDeleted {
		t.Errorf("stage after deletion = %q, want Gone", stage)
	}
	n.want(n.action(ours), "open 1")
}

// An interrupted deletion is completed, even if the map has reassigned the shard.
func TestInterruptedDeletionIsCompleted(t *testing.T) {
	n := newNode(t)
	delete(n.open, 1)
	if err := n.identity.SetStage(identity.StageDropping, 1); err != nil {
		t.Fatal(err)
	}
	n.keeper.Reconcile(t.Context(), control.Map{Version: 9, NextShardID: 2, Shards: []control.Shard{{ID: 1, Replicas: []string{self}}}})
	n.want(n.done, "drop 1")
	if n.identity.Stage(1) != identity.StageDeleted {
		t.Errorf("stage = %q, want Gone", n.identity.Stage(1))
	}
}

// A replica is reopened once for each seal.
func TestSealedShardIsReopenedOnce(t *testing.T) {
	n := newNode(t)
	s := ours
	for _, s.SealedVersion = range []uint64{5, 8} {
		n.want(n.action(s), "close 1", "open 1")
		n.want(n.action(s))
		if got := n.open[1].SealedVersion(); got != s.SealedVersion {
			t.Errorf("Sealed() = %d, want %d", got, s.SealedVersion)
		}
	}
	n.want(n.action(ours))
}

// A replica is rebuilt if it stopped because of damage, but not for any other reason.
func TestOnlyDamagedReplicasAreRebuilt(t *testing.T) {
	n := newNode(t)
	n.open[1].reason = errors.New("applying an entry panicked")
	n.want(n.action(ours))
	n.open[1].reason = fmt.Errorf("stopped: %w", fmt.Errorf("the log has lost its tail: %w", store.ErrDamaged))
	n.want(n.action(ours), "close 1", "ask 1")
	if stage := n.identity.Stage(1); stage != identity.StageDamaged {
		t.Errorf("stage = %q, want Damaged", stage)
	}
	n.want(n.action(ours), "ask 1")
	n.answers, n.asideErr = []bool{true}, errors.New("the disk is full")
	n.want(n.action(ours), "ask 1", "set aside 1")
	n.answers, n.asideErr = []bool{true}, nil
	n.want(n.action(ours), "ask 1", "set aside 1", "drop 1")
	n.want(n.action(ours), "open 1")
}

// A stopped replica resumes when the entry that stopped it is skipped.
func TestReplicaResumesWhenItsEntryIsSkipped(t *testing.T) {
	n := newNode(t)
	r := n.open[1]
	r.reason, r.poison = errors.New("applying an entry panicked"), 7
	m := control.Map{Version: 9, NextShardID: 2, Shards: []control.Shard{{ID: 1, Replicas: []string{self}}}, Skips: []control.Skip{{Shard: 1, Index: 6}}}
	n.keeper.Reconcile(t.Context(), m)
	if r.resumed {
		t.Error("the replica resumed although another entry was skipped")
	}
	m.Skips[0].Index = 7
	n.keeper.Reconcile(t.Context(), m)
	if !r.resumed {
		t.Error("the replica did not resume after its entry was skipped")
	}
}
