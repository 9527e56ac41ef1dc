package replicas

import (
	"context"
	"slices"

	"quorumta/cluster/control"
	"quorumta/cluster/identity"
)

// Request asks a shard's leader whether a replica is no part of the shard: of a
// committed configuration, by a leader that holds the office.
type Request struct {
	Shard control.ShardID `json:"shard"`
	ID    string          `json:"id"` // Raft id
	// Map is the version of the map that gives the replica up.
	Map uint64 `json:"map"`
	// Lost: the map does not, and the replica is to be made anew.
	Lost bool `json:"lost"`
}

// Sound reports whether the leader, whose map it is, may answer with yes.
func (r Request) Sound(m control.Map) bool {
	s, _ := m.Shard(r.Shard)
	return m.Version >= r.Map && (r.Lost || !slices.Contains(s.Replicas, r.ID))
}

// release deletes replicas that went elsewhere or are damaged: where the shard
// is gone, or its leader says that they are no part of it any more.
func (k *Keeper) release(ctx context.Context, m control.Map) {
	if m.Version == 0 {
		return
	}
	for _, id := range k.o.Identity.Replicas() {
		s, exists := m.Shard(id)
		stage := k.o.Identity.Stage(id)
		lost := stage == identity.Damaged
		ask := Request{id, k.o.Self, m.Version, lost}
		switch {
		case stage == identity.Dropping: // it was decided, and something went wrong
		case slices.Contains(s.Replicas, k.o.Self) && !lost:
			continue
		case exists && !k.letGo(ctx, s, ask):
			continue
		case !exists && id >= m.Next:
			continue
		}
		if err := k.drop(id); err != nil {
			k.o.Log.Error("cannot delete a replica", "shard", id, "err", err)
		}
	}
}

// letGo reports whether the leader does without the replica, which is closed
// then. The leader is asked once more after the closing: the map may have given
// the shard back meanwhile, and a replica that is open may have got a vote and
// acknowledged what nobody else has. One that is closed does neither, so that an
// answer which was asked for afterwards holds whatever the leader does next.
func (k *Keeper) letGo(ctx context.Context, s control.Shard, ask Request) bool {
	if !k.o.Released(ctx, ask) {
		return false
	}
	if !k.o.Node.Close(s.ID) || k.o.Released(ctx, ask) {
		return true
	}
	k.o.Log.Info("a replica that was due for deletion is needed again", "shard", s.ID)
	k.begin(s)
	return false
}

// drop deletes what the node has of a shard.
func (k *Keeper) drop(shard control.ShardID) error {
	k.o.Node.Close(shard)
	if err := k.o.Identity.Set(identity.Dropping, shard); err != nil {
		return err
	}
	if err := k.o.Node.Drop(shard); err != nil {
		return err
	}
	k.o.Log.Info("deleted a replica that the shard no longer needs", "shard", shard)
	return k.o.Identity.Set(identity.Gone, shard)
}
