package replicas

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/cluster/store"
)

// pause is how long a shard that cannot be opened is left alone.
const pause = 30 * time.Second

// Replica is a replica that is open.
type Replica interface {
	// Shard is the replica's shard.
	Shard() uint16
	// Sealed is the version of the map that had sealed the shard when the
	// replica was opened; 0 where none had.
	Sealed() uint64
	// Stopped is why the replica has stopped, or nil, and the entry that cannot
	// be folded where that is why, or 0.
	Stopped() (poison uint64, why error)
	// Resume lets it go on.
	Resume() error
}

// Node opens, closes and deletes the replicas of a node. The keeper alone calls it.
type Node interface {
	// Replicas are those that are open, ascending by shard.
	Replicas() []Replica
	// Open opens the replica of a shard.
	Open(s control.Shard) error
	// Close closes one, and reports whether it was open: nothing of it runs then, and
	// nothing that was given to it is still under way.
	Close(shard uint16) bool
	// Drop deletes what a closed one has on disk.
	Drop(shard uint16) error
}

// Options say whose replicas are kept; every field is needed.
type Options struct {
	Self     string // the node's Raft id
	Identity *identity.Identity
	Node     Node
	// Released asks the shard's leader; no answer is a no.
	Released func(ctx context.Context, r Request) bool
	Log      *slog.Logger
}

// Keeper keeps a node's replicas as the map has them. It belongs to one goroutine.
type Keeper struct {
	o       Options
	waiting map[uint16]time.Time // shards that cannot be opened, until when not tried
}

// NewKeeper makes a keeper.
func NewKeeper(o Options) *Keeper { return &Keeper{o: o, waiting: map[uint16]time.Time{}} }

// Act does what the map asks for. The map is one that the node has kept: the
// next start knows it too.
func (k *Keeper) Act(ctx context.Context, m control.Map) {
	k.seal(m)
	k.open(m)
	k.resume(m)
	k.renew()
	k.release(ctx, m)
}

// seal opens the replicas of a sealed shard anew, so that nothing which was
// proposed before is still on its way: the shard goes when its leader finds it
// empty after that.
func (k *Keeper) seal(m control.Map) {
	for _, r := range k.o.Node.Replicas() {
		s, ok := m.Shard(r.Shard())
		if ok && s.Sealed != 0 && r.Sealed() != s.Sealed {
			k.o.Node.Close(s.ID)
			k.begin(s)
		}
	}
}

// open opens the replicas that the map gives to this node.
func (k *Keeper) open(m control.Map) {
	open := map[uint16]bool{}
	for _, r := range k.o.Node.Replicas() {
		open[r.Shard()] = true
	}
	for _, s := range m.Groups() {
		if open[s.ID] || !slices.Contains(s.Replicas, k.o.Self) || time.Now().Before(k.waiting[s.ID]) {
			continue
		}
		if stage := k.o.Identity.Stage(s.ID); stage != identity.Damaged && stage != identity.Dropping {
			k.begin(s)
		}
	}
}

func (k *Keeper) begin(s control.Shard) {
	if err := k.o.Node.Open(s); err != nil {
		k.o.Log.Error("cannot open a replica", "shard", s.ID, "err", err)
		k.waiting[s.ID] = time.Now().Add(pause)
	}
}

// resume lets replicas go on that have stopped at an entry which is skipped
// now, maybe before they knew.
func (k *Keeper) resume(m control.Map) {
	for _, r := range k.o.Node.Replicas() {
		if poison, _ := r.Stopped(); poison != 0 && m.Skipped(r.Shard(), poison) {
			if err := r.Resume(); err != nil {
				k.o.Log.Info("failed to resume a replica", "shard", r.Shard(), "err", err)
			}
		}
	}
}

// renew has replicas made anew that have stopped because what they have is
// damaged or lost in part.
func (k *Keeper) renew() {
	for _, r := range k.o.Node.Replicas() {
		_, why := r.Stopped()
		if !errors.Is(why, store.ErrDamaged) {
			continue
		}
		if err := k.o.Identity.Set(identity.Damaged, r.Shard()); err != nil {
			k.o.Log.Error("a replica is damaged, and recording that failed", "shard", r.Shard(), "err", err)
			continue
		}
		k.o.Log.Error("a replica is damaged; rebuilding it from the other replicas", "shard", r.Shard(), "err", why)
		k.o.Node.Close(r.Shard())
	}
}
