package group

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// regainInterval is the minimum time between two attempts to regain leadership, so that a leader that keeps
// losing it gives way to another.
const regainInterval = 10 * time.Second

// regainLeadership starts an election if this replica has just lost the leadership of term although a majority
// still follows it. This happens when the process gets no CPU time for a second, and Raft steps down before
// reading the followers' responses. The old lease ends, so the replica acts again only after a quorum has
// responded in the new term.
func (r *replica) regainLeadership(ctx context.Context, term uint64) {
	if r.raft.CurrentTerm() != term || r.lease.Ended(term) || r.g.avoidsLeadership() || r.g.OldestPendingIO() > maxHealthyDiskAge {
		return
	}
	voters := r.voters()
	if !slices.Contains(voters, r.g.o.Self) {
		return
	}
	others := slices.DeleteFunc(slices.Clone(voters), func(id raft.ServerID) bool { return id == r.g.o.Self })
	if len(r.pollSuccessors(ctx, term, others)) < len(voters)/2 {
		return
	}
	r.transport.StepDown(term)
	err := r.transport.Campaign(ctx, term)
	r.g.o.Log.Info("lost leadership although a majority still follows this node; starting an election", "shard", r.g.o.Shard, "term", term, "err", err)
}
