package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/control"
	"quorumta/cluster/survey"
)

// ErrOneZone: new mail has to be in two zones, and none of the shard's replicas in another one
// keeps up with its leader. It is an ErrNotLeader.
var ErrOneZone = fmt.Errorf("%w: no replica in another zone is up to date", ErrNotLeader)

// AcrossZones reports whether new mail counts only when replicas in two zones have it.
func (n *Node) AcrossZones() bool { return n.o.AcrossZones }

// Near reports whether the member is in this node's zone, or nobody has said that it is not.
func (n *Node) Near(name string) bool {
	x, ok := n.atlas.Now().Member(name)
	return !ok || x.Zone == "" || n.o.Zone == "" || x.Zone == n.o.Zone
}

// AwaitZones reports whether a replica of the shard in another zone has on disk what this node
// has applied by now, as the leader of the term. It waits for as long as such a replica keeps
// up and ctx lasts. It fails with ErrUnknownOutcome when another node may lead.
func (n *Node) AwaitZones(ctx context.Context, shard ShardID, term uint64) (bool, error) {
	g, err := localOf(n).group(shard)
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return g.Afar(ctx, term, n.elsewhere(shard))
}

// OneZone reports whether the shard, which this node leads, can take no new mail because that
// would be in one zone alone.
func (n *Node) OneZone(shard ShardID) bool {
	if !n.o.AcrossZones || shard == 0 {
		return false
	}
	g, err := localOf(n).group(shard)
	return err == nil && g.Alone(n.elsewhere(shard))
}

// elsewhere tells which replicas of the shard are in another zone, and can give back what they
// have. Where nobody has said in which zone a replica is, it may be this one. A witness can for
// as long as its log has all that the others lack (PROTOCOL 48).
func (n *Node) elsewhere(shard ShardID) func(raft.ServerID) bool {
	m := n.atlas.Now().Map
	return func(id raft.ServerID) bool {
		x, ok := m.Member(control.NameOf(string(id)))
		if !ok || x.Zone == "" || n.o.Zone == "" || x.Zone == n.o.Zone {
			return false
		}
		if !x.Witness {
			return true
		}
		o, alive := n.peers.Get(x.Name)
		return alive && len(o.Report.Shards[shard].Lacking) == 0
	}
}

// Zones are those that members are in, and what the loss of each would cost as things are.
func (n *Node) Zones() []survey.Zone {
	c := n.atlas.Now()
	alive := func(name string) bool { return name == n.o.Name || n.isResponsive(name) }
	return survey.Zones(c.Members, alive, c.Shards, n.o.AcrossZones)
}

// spreads is why the shard takes no new mail for want of a second zone, or nil.
func (n *Node) spreads(shard ShardID) error {
	if !n.o.AcrossZones {
		return nil
	}
	alone := false
	if n.Leader(shard) == n.o.Name {
		alone = n.OneZone(shard)
	} else if _, at := n.peers.Leader(shard); at.Office != nil {
		alone = at.Office.OneZone
	}
	if alone {
		return fmt.Errorf("%w: shard %d", ErrOneZone, shard)
	}
	return nil
}

// watchZones tells the log and the metrics which shards that are led here take no new mail
// for want of a second zone, until ctx ends.
func (n *Node) watchZones(ctx context.Context) {
	if !n.o.AcrossZones {
		return
	}
	gauge, err := n.o.Meter.Int64Gauge("quorumta_raft_one_zone",
		metric.WithDescription("Shards led by this node that defer new mail because no replica in another zone is up to date (cluster.acknowledge: zones)"))
	if err != nil {
		n.o.Log.Warn("failed to register a metric", "err", err)
	}
	alone := map[ShardID]bool{}
	tick := time.NewTicker(keepInterval)
	defer tick.Stop()
	for {
		count := 0
		for _, r := range localOf(n).replicas.All() {
			is := n.OneZone(r.shard)
			if is {
				count++
			}
			switch {
			case is && !alone[r.shard]:
				n.o.Log.Warn("the shard is not accepting mail: no replica in another zone is up to date", "shard", r.shard, "zone", n.o.Zone)
			case !is && alone[r.shard] && r.Status().Leads:
				n.o.Log.Info("the shard is accepting mail again: a second zone is available", "shard", r.shard)
			}
			alone[r.shard] = is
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
