package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/control"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/internal/errutil"
	"quorumta/internal/timeutil"
)

// otherZone returns the member's zone if both nodes have zones and they differ. Otherwise it returns "".
func (n *Node) otherZone(member string) string {
	m := n.clusterMap.Current()
	self, _ := m.Member(n.o.Name)
	remote, _ := m.Member(member)
	if self.Zone == "" || self.Zone == remote.Zone {
		return ""
	}
	return remote.Zone
}

// ErrOneZone means that new mail must be stored in two zones, but no replica in another zone is keeping up
// with the leader. It wraps ErrNotLeader.
var ErrOneZone = errutil.Mark(errors.New("new mail must be stored in two zones, but no replica in another zone is up to date"), group.ErrNotLeader)

// AcrossZones reports whether new mail is acknowledged only after replicas in two zones have stored it.
func (n *Node) AcrossZones() bool { return n.o.AcrossZones }

// InSameZone reports whether the member is in this node's zone. It also returns true if either zone is unknown.
func (n *Node) InSameZone(name string) bool {
	x, ok := n.clusterMap.Current().Member(name)
	return !ok || x.Zone == "" || n.o.Zone == "" || x.Zone == n.o.Zone
}

// AwaitZones waits until a replica in another zone has stored everything that this node, the leader in term,
// has applied so far. It returns false if no such replica is keeping up or ctx is done, and ErrUnknownOutcome
// if another node may have become the leader.
func (n *Node) AwaitZones(ctx context.Context, shard ShardID, term uint64) (bool, error) {
	g, err := localOf(n).group(shard)
	if err != nil {
		return false, fmt.Errorf("%w: %w", group.ErrUnknownOutcome, err)
	}
	if localOf(n).isZoneWaived(g) {
		return true, nil
	}
	return g.AwaitReplication(ctx, term, n.inOtherZone(shard))
}

// OneZone reports whether this node leads the shard and cannot accept new mail because it would be stored in
// only one zone.
func (n *Node) OneZone(shard ShardID) bool {
	if !n.o.AcrossZones || shard == 0 {
		return false
	}
	g, err := localOf(n).group(shard)
	return err == nil && !localOf(n).isZoneWaived(g) && g.LacksCurrentFollower(n.inOtherZone(shard))
}

// AwaitsSecondZone reports whether this node acknowledges mail in one zone despite Options.AcrossZones, because it was
// recovered and some shard has had no voter in another zone since.
func (n *Node) AwaitsSecondZone() bool { return n.o.AcrossZones && n.identity.AwaitsSecondZone() }

// isZoneWaived reports whether AwaitsSecondZone applies to a replica's shard. It stops applying when a replica in
// another zone has caught up and votes.
func (n *local) isZoneWaived(r *replica) bool {
	if r.shard == 0 || !n.AwaitsSecondZone() {
		return false
	}
	m := n.Map()
	voters := r.Status().Voters // none while the replica is starting
	return !slices.ContainsFunc(voters, func(id raft.ServerID) bool {
		x, _ := m.Member(control.NameOf(string(id)))
		return x.Zone != "" && x.Zone != n.o.Zone
	})
}

// recordSecondZone ends AwaitsSecondZone permanently once it applies to no shard.
func (n *Node) recordSecondZone() {
	if !n.AwaitsSecondZone() || slices.ContainsFunc(localOf(n).replicas.All(), localOf(n).isZoneWaived) {
		return
	}
	if err := n.identity.RecordSecondZone(); err != nil {
		n.fatal(err)
		return
	}
	n.o.Log.Info("every shard spans two zones again, so cluster.acknowledge: zones is back in effect")
}

// inOtherZone returns a predicate for the shard's replicas whose copies count as being in another zone. A
// replica with an unknown zone does not count. A witness counts only while its log has all entries that other
// replicas lack (PROTOCOL 48).
func (n *Node) inOtherZone(shard ShardID) func(raft.ServerID) bool {
	m := n.clusterMap.Current().Map
	return func(id raft.ServerID) bool {
		x, ok := m.Member(control.NameOf(string(id)))
		if !ok || x.Zone == "" || n.o.Zone == "" || x.Zone == n.o.Zone {
			return false
		}
		if !x.Witness {
			return true
		}
		o, alive := n.peers.Get(x.Name)
		return alive && len(o.Report.Shards[shard].StrandedVoters) == 0
	}
}

// Zones returns the members' zones, and the effect that losing each one would have now.
func (n *Node) Zones() []health.ZoneStatus {
	c := n.clusterMap.Current()
	alive := func(name string) bool { return name == n.o.Name || n.isResponsive(name) }
	return health.ZoneStatuses(c.Members, alive, c.Shards, n.o.AcrossZones && !n.AwaitsSecondZone())
}

// checkSecondZone returns ErrOneZone if the shard cannot accept new mail for lack of a second zone.
func (n *Node) checkSecondZone(shard ShardID) error {
	if !n.o.AcrossZones {
		return nil
	}
	oneZone := false
	if n.Leader(shard) == n.o.Name {
		oneZone = n.OneZone(shard)
	} else if _, at := n.peers.Leader(shard); at.Leadership != nil {
		oneZone = at.Leadership.OneZone
	}
	if !oneZone {
		return nil
	}
	return fmt.Errorf("shard %d: %w", shard, ErrOneZone)
}

// watchZones logs and counts the shards led by this node that cannot accept mail for lack of a second zone,
// until ctx is done.
func (n *Node) watchZones(ctx context.Context) {
	if !n.o.AcrossZones {
		return
	}
	gauge, err := n.o.Meter.Int64Gauge("quorumta_raft_one_zone",
		metric.WithDescription("Shards led by this node that defer new mail because no replica in another zone is up to date (cluster.acknowledge: zones)"))
	if err != nil {
		n.o.Log.Warn("failed to register a metric", "err", err)
	}
	wasOneZone := map[ShardID]bool{}
	tick := timeutil.NewAlignedTicker(followInterval)
	defer tick.Stop()
	for {
		n.recordSecondZone()
		count := 0
		for _, r := range localOf(n).replicas.All() {
			isOneZone := n.OneZone(r.shard)
			if isOneZone {
				count++
			}
			switch {
			case isOneZone && !wasOneZone[r.shard]:
				n.o.Log.Warn("the shard is not accepting mail: no replica in another zone is up to date", "shard", r.shard, "zone", n.o.Zone)
			case !isOneZone && wasOneZone[r.shard] && r.Status().IsLeader:
				n.o.Log.Info("the shard is accepting mail again: a second zone is available", "shard", r.shard)
			}
			wasOneZone[r.shard] = isOneZone
		}
		if gauge != nil {
			gauge.Record(ctx, int64(count))
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
