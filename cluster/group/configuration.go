package group

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"quorumta/internal/errutil"
)

// splitVoters separates voters from non-voters.
func splitVoters(servers []raft.Server) (voters, nonvoters []raft.ServerID) {
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, s.ID)
		} else {
			nonvoters = append(nonvoters, s.ID)
		}
	}
	return voters, nonvoters
}

// committedConfig returns the newest Raft configuration known to be committed. Its index is 0 if there is
// none.
func (g *Group) committedConfig() committedConfiguration {
	var c committedConfiguration
	if newest := g.fsm.LatestConfiguration(); newest != nil {
		c = *newest
	}
	if snapshotMetas, err := g.o.Snapshots.List(); err == nil && len(snapshotMetas) > 0 && snapshotMetas[0].ConfigurationIndex > c.Index {
		c = committedConfiguration{Index: snapshotMetas[0].ConfigurationIndex, Servers: snapshotMetas[0].Configuration.Servers}
	}
	return c
}

// latestServers returns the servers of the newest configuration in the log, which may be uncommitted.
func (r *replica) latestServers() []raft.Server {
	return r.raft.GetConfiguration().Configuration().Servers
}

// voters returns the voters of the newest configuration in the log.
func (r *replica) voters() []raft.ServerID {
	voters, _ := splitVoters(r.latestServers())
	return voters
}

// isMember reports whether id is in the newest configuration.
func (r *replica) isMember(id raft.ServerID) bool {
	return slices.ContainsFunc(r.latestServers(), hasID(id))
}

// mayBeNewVoter reports whether a candidate may have been made a voter by entries that this replica lacks: it
// has a longer log, and the cluster map assigns the shard to it (PROTOCOL 56). instance is nil until Raft has
// started.
func (r *replica) mayBeNewVoter(instance *raft.Raft, candidate raft.ServerID, end logPosition) bool {
	if instance == nil || r.g.o.IsAssigned == nil {
		return false
	}
	voters, _ := splitVoters(instance.GetConfiguration().Configuration().Servers)
	own := r.lastPosition()
	return !slices.Contains(voters, candidate) && own.Max(end) != own && r.g.o.IsAssigned(candidate)
}

// Configuration returns the servers and log index of the newest configuration that this replica knows to be
// committed; both are zero if it knows of none. settled means that the log has no later change, so on the
// active leader this is the shard's current configuration.
func (g *Group) Configuration() (servers []raft.Server, index uint64, settled bool) {
	c := g.committedConfig()
	r, err := g.replica()
	return c.Servers, c.Index, err == nil && c.Index > 0 && slices.Equal(c.Servers, r.latestServers())
}

// AddNonvoter adds a replica that receives the log but does not vote.
//
// Like all configuration changes, it must be called on the active leader, one change at a time, and the change
// is committed when it returns nil. It returns ErrRefused or the errors of Propose. Repeating a completed
// change succeeds.
func (g *Group) AddNonvoter(ctx context.Context, id raft.ServerID) error {
	return g.reconfigure(ctx, func(servers []raft.Server) ([]raft.Server, error) {
		if slices.ContainsFunc(servers, hasID(id)) {
			return servers, nil
		}
		return append(servers, raft.Server{Suffrage: raft.Nonvoter, ID: id, Address: raft.ServerAddress(id)}), nil
	}, func(r *raft.Raft, base uint64) raft.Future {
		return r.AddNonvoter(id, raft.ServerAddress(id), base, enqueueTimeout)
	})
}

// AddVoter promotes a non-voter to voter. The caller must have checked that it is up to date, because commits
// may otherwise stall until it has caught up.
func (g *Group) AddVoter(ctx context.Context, id raft.ServerID) error {
	return g.reconfigure(ctx, func(servers []raft.Server) ([]raft.Server, error) {
		i := slices.IndexFunc(servers, hasID(id))
		if i < 0 {
			return nil, fmt.Errorf("%w: %s has no replica of shard %d yet; a new replica must start as a non-voter", ErrRefused, id, g.o.Shard)
		}
		servers[i].Suffrage = raft.Voter
		return servers, nil
	}, func(r *raft.Raft, base uint64) raft.Future {
		return r.AddVoter(id, raft.ServerAddress(id), base, enqueueTimeout)
	})
}

// RemoveServer removes a replica from the configuration. It refuses to remove the leader, which must transfer
// leadership first; otherwise the shard would have no leader until the next election.
func (g *Group) RemoveServer(ctx context.Context, id raft.ServerID) error {
	return g.reconfigure(ctx, func(servers []raft.Server) ([]raft.Server, error) {
		if id == g.o.Self {
			return nil, fmt.Errorf("%w: %s leads shard %d; transfer leadership first", ErrRefused, id, g.o.Shard)
		}
		return slices.DeleteFunc(servers, hasID(id)), nil
	}, func(r *raft.Raft, base uint64) raft.Future {
		return r.RemoveServer(id, base, enqueueTimeout)
	})
}

// hasID returns a predicate that matches the server with the given ID.
func hasID(id raft.ServerID) func(raft.Server) bool {
	return func(s raft.Server) bool { return s.ID == id }
}

// reconfigure performs one change of the Raft configuration. nextServers computes the resulting configuration, and
// submit submits the change to Raft.
func (g *Group) reconfigure(
	ctx context.Context, nextServers func([]raft.Server) ([]raft.Server, error), submit func(r *raft.Raft, base uint64) raft.Future,
) error {
	r, err := g.replica()
	if err != nil {
		return err
	}
	// An earlier lease is known to have ended only through the voters that sustained it.
	if term := r.activeTerm.Load(); !r.isActiveLeader(term) || !r.isExclusive(term) {
		return ErrNotLeader
	}
	servers, base, settled := g.Configuration()
	if !settled {
		return errutil.Mark(fmt.Errorf("another change to the replicas of shard %d is in progress", g.o.Shard), ErrNotLeader)
	}
	target, err := nextServers(slices.Clone(servers))
	if err != nil || slices.Equal(target, servers) {
		return err
	}
	if !r.configChange.begin(r, target) {
		return errutil.Mark(fmt.Errorf("another change to the replicas of shard %d is in progress", g.o.Shard), ErrNotLeader)
	}
	g.o.Log.Info("changing the shard's configuration", "shard", g.o.Shard, "from", formatServers(servers), "to", formatServers(target))
	_, err = r.awaitThen(ctx, func() { r.configChange.end(r) }, func() raft.Future { return submit(r.raft, base) })
	if err != nil {
		return r.classifyError(err)
	}
	return nil
}

// formatServers formats a configuration for logging, with non-voters in parentheses.
func formatServers(servers []raft.Server) []string {
	var all []string
	for _, s := range servers {
		if name := string(s.ID); s.Suffrage == raft.Voter {
			all = append(all, name)
		} else {
			all = append(all, "("+name+")")
		}
	}
	return all
}

// configChange keeps the lease informed of a configuration change in progress, during which a leader could be
// elected under either the old or the new configuration.
type configChange struct {
	mu     sync.Mutex      // guards target, and orders the updates of the lease
	target []raft.ServerID // the voters after the change; nil if none is in progress
}

// begin adds the target configuration to the lease before Raft learns of it. It returns false if another
// change is in progress.
func (c *configChange) begin(r *replica, target []raft.Server) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.target != nil {
		return false
	}
	c.target, _ = splitVoters(target)
	c.updateLeaseLocked(r)
	return true
}

// end updates the lease once the outcome is known: the target configuration is either in the log or never will
// be.
func (c *configChange) end(r *replica) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.target = nil
	c.updateLeaseLocked(r)
}

// updateLease passes the current voters to the lease.
func (c *configChange) updateLease(r *replica) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.updateLeaseLocked(r)
}

// updateLeaseLocked passes the current voters, and those of a pending change, to the lease.
func (c *configChange) updateLeaseLocked(r *replica) {
	voters := [][]raft.ServerID{r.voters()}
	if c.target != nil {
		voters = append(voters, c.target)
	}
	r.lease.SetVoters(voters...)
}
