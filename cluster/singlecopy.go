package cluster

import (
	"context"

	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/control"
	"quorumta/cluster/health"
)

// countSingleCopyShards returns how many shards store their mail on only one node, or 0 in a cluster of one node. It
// goes by the actual voters, because a replica that the map merely plans protects nothing.
func countSingleCopyShards(m control.Map, shards []health.ShardStatus) int {
	staying := 0
	for _, member := range m.Members {
		if !member.Leaving {
			staying++
		}
	}
	if staying < 2 {
		return 0
	}
	count := 0
	for _, shard := range shards {
		copies := 0
		for _, r := range shard.Replicas {
			if r.Voter && !m.Witness(r.Node) {
				copies++
			}
		}
		if len(shard.Replicas) == 0 { // no replica is reporting
			planned, _ := m.Shard(shard.ID)
			copies = len(planned.Replicas)
		}
		if copies == 1 {
			count++
		}
	}
	return count
}

// publishSingleCopyShards exports the result of countSingleCopyShards until stop is called.
func (n *Node) publishSingleCopyShards() (stop func() error, err error) {
	gauge, err := n.o.Meter.Int64ObservableGauge("quorumta_raft_single_copy_shards",
		metric.WithDescription("Shards whose mail is stored on only one node, although the cluster has several"))
	if err != nil {
		return nil, err
	}
	r, err := n.o.Meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		o.ObserveInt64(gauge, int64(countSingleCopyShards(n.Map(), n.Status())))
		return nil
	}, gauge)
	if err != nil {
		return nil, err
	}
	return r.Unregister, nil
}
