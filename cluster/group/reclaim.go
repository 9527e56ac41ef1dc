package group

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// reclaimPause is the least time between two attempts to take a lost office back: a leader that
// loses it again and again gives way to another.
const reclaimPause = 10 * time.Second

// reclaim takes the office of the term back that this replica has just lost, where a majority of the
// voters still follows it. A process that gets no processor for a second misses their answers,
// and Raft has it step down before it has read them. Its old lease ends, and the next term
// has one of its own, so that it acts only when they have answered anew.
func (r *replica) reclaim(ctx context.Context, term uint64) {
	if r.raft.CurrentTerm() != term || r.lease.Over(term) || r.g.modest() || r.g.DiskAge() > wellDisk {
		return
	}
	voters := r.voters()
	if !slices.Contains(voters, r.g.o.Self) {
		return
	}
	others := slices.DeleteFunc(slices.Clone(voters), func(id raft.ServerID) bool { return id == r.g.o.Self })
	if len(r.successors(ctx, term, others)) < len(voters)/2 {
		return
	}
	r.trans.Resign(term)
	err := r.trans.Campaign(ctx, term)
	r.g.o.Log.Info("lost leadership although a majority still follows this node; starting an election", "shard", r.g.o.Shard, "term", term, "err", err)
}
