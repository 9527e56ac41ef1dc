package faults

import (
	"context"
	"errors"
	"time"

	"quorumta/bench/inject"
	"quorumta/internal/timeutil"
)

// partitionLeader blocks the network paths that links selects for a random leader, waits for the hold time, and
// heals them.
func partitionLeader(ctx context.Context, r *round, links func(victim *inject.Host, others []*inject.Host) []inject.Path) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	err = r.injectFault(ctx, func() error { return r.lab.Partition(ctx, links(v.host, r.lab.Others(v.host))...) }, v)
	if err == nil {
		err = r.waitFaultDuration(ctx)
	}
	return errors.Join(err, r.lab.Heal(context.WithoutCancel(ctx)))
}

// isolate partitions a leader from all other nodes.
func isolate(ctx context.Context, r *round) error {
	return partitionLeader(ctx, r, func(v *inject.Host, others []*inject.Host) []inject.Path { return inject.PathsBetween(v, others...) })
}

// blockInbound drops the packets from other nodes to a leader.
func blockInbound(ctx context.Context, r *round) error {
	return partitionLeader(ctx, r, func(v *inject.Host, others []*inject.Host) []inject.Path { return inject.PathsTo(v, others...) })
}

// blockOutbound drops the packets from a leader to other nodes.
func blockOutbound(ctx context.Context, r *round) error {
	return partitionLeader(ctx, r, func(v *inject.Host, others []*inject.Host) []inject.Path { return inject.PathsFrom(v, others...) })
}

// partitionOne partitions a leader from one other node.
func partitionOne(ctx context.Context, r *round) error {
	return partitionLeader(ctx, r, func(v *inject.Host, others []*inject.Host) []inject.Path {
		return inject.PathsBetween(v, others[r.random.IntN(len(others))])
	})
}

// partitionAll partitions every node from every other.
func partitionAll(ctx context.Context, r *round) error {
	var links []inject.Path
	for _, h := range r.lab.Hosts {
		links = append(links, inject.PathsTo(h, r.lab.Others(h)...)...)
	}
	err := r.injectFault(ctx, func() error { return r.lab.Partition(ctx, links...) }, r.members...)
	if err == nil {
		err = r.waitFaultDuration(ctx)
	}
	return errors.Join(err, r.lab.Heal(context.WithoutCancel(ctx)))
}

// partitionFlapping repeatedly partitions one leader for periods close to the heartbeat timeout.
func partitionFlapping(ctx context.Context, r *round) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	r.victimNames = append(r.victimNames, v.Name)
	for until := time.Now().Add(r.o.faultDuration()); err == nil && time.Now().Before(until); {
		err = r.lab.Partition(ctx, inject.PathsBetween(v.host, r.lab.Others(v.host)...)...)
		timeutil.Sleep(ctx, r.randomDuration(200*time.Millisecond, 2*time.Second))
		err = errors.Join(err, r.lab.Heal(context.WithoutCancel(ctx)))
		timeutil.Sleep(ctx, r.randomDuration(200*time.Millisecond, 1500*time.Millisecond))
	}
	return errors.Join(err, ctx.Err())
}

// degradeLinks applies s to the links between all nodes for the hold time.
func degradeLinks(ctx context.Context, r *round, s inject.LinkShape) error {
	stop, err := r.lab.Shape(ctx, s)
	if err != nil {
		return err
	}
	return errors.Join(r.waitFaultDuration(ctx), stop())
}

// delayPackets delays packets between nodes by 50 to 60 ms.
func delayPackets(ctx context.Context, r *round) error {
	return degradeLinks(ctx, r, inject.LinkShape{Delay: 50 * time.Millisecond, Jitter: 10 * time.Millisecond})
}

// reorderPackets delays packets between nodes by 1 to 30 ms, which reorders them.
func reorderPackets(ctx context.Context, r *round) error {
	return degradeLinks(ctx, r, inject.LinkShape{Delay: time.Millisecond, Jitter: 29 * time.Millisecond})
}

// dropPackets drops 10% of the packets between nodes.
func dropPackets(ctx context.Context, r *round) error {
	return degradeLinks(ctx, r, inject.LinkShape{Loss: 0.1})
}
