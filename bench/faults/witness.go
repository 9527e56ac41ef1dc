package faults

import (
	"context"
	"fmt"
	"time"

	"quorumta/bench/harness"
)

// statusInterval is the time between polls of the cluster status.
const statusInterval = 250 * time.Millisecond

// joinWitness adds the third zone's node as a witness and waits until it votes in every shard.
func (z *zoneCluster) joinWitness(ctx context.Context) error {
	name := z.wan.lab.Hosts[2].Name
	host := z.wan.hosts()[2]
	n, err := z.trial.Cluster.Join(ctx, name, host, "--witness")
	if err != nil {
		return err
	}
	if err := n.Start(); err != nil {
		return err
	}
	return harness.WaitFor(ctx, "the witness to become a voter", statusInterval, func() (bool, error) {
		if !n.IsRunning() {
			return false, fmt.Errorf("the witness exited: see %s", n.LogFile)
		}
		var s harness.ClusterStatus
		if err := z.trial.Cluster.Nodes[0].Query(ctx, &s, "cluster", "status"); err != nil {
			return false, nil // retry
		}
		votes, _ := s.CountReplicas(name)
		return votes == len(s.Shards), nil
	})
}

// waitCaughtUp waits until the first zone has applied everything that was committed when it returned. The load
// continues meanwhile.
func (z *zoneCluster) waitCaughtUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	nodes := z.trial.Cluster.Nodes
	var before harness.ClusterStatus
	return harness.WaitFor(ctx, "the first zone to catch up", statusInterval, func() (bool, error) {
		var now harness.ClusterStatus
		if err := nodes[1].Query(ctx, &now, "cluster", "status"); err != nil {
			return false, nil // retry
		}
		if before.Shards == nil {
			before = now
		}
		return now.DescribeInstability(len(nodes), len(nodes)) == "" && now.DescribeLag(before, nodes[0].Name) == "", nil
	})
}
