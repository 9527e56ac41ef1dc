package faults

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"quorumta/internal/timeutil"
)

// kill kills the victims and waits for the hold time.
func kill(ctx context.Context, r *round, victims ...*member) error {
	err := r.injectFault(ctx, func() error {
		for _, v := range victims {
			v.Kill()
		}
		return nil
	}, victims...)
	if err != nil {
		return err
	}
	// The gap grows with the number of shards that lose their leader. The previous round may have left all of
	// them on one node.
	if ledShards := len(r.fault.LedShards); ledShards > len(victims) {
		r.note = fmt.Sprintf("%d shards lost their leader", ledShards)
	}
	return r.waitFaultDuration(ctx)
}

// killLeader kills a random node that leads a shard.
func killLeader(ctx context.Context, r *round) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	return kill(ctx, r, v)
}

// killFollower kills a random node after transferring its shard leaderships.
func killFollower(ctx context.Context, r *round) error {
	v, err := r.pickLeaderOf(ctx, 0)
	if err != nil {
		return err
	}
	return kill(ctx, r, v)
}

// killMajority kills a random majority of the nodes.
func killMajority(ctx context.Context, r *round) error {
	return kill(ctx, r, r.pickMembers(r.majority())...)
}

// killAll kills all nodes and restarts them immediately, since nothing serves clients meanwhile.
func killAll(ctx context.Context, r *round) error {
	err := r.injectFault(ctx, func() error {
		for _, m := range r.members {
			_ = m.Signal(syscall.SIGKILL) // signal all before waiting for any
		}
		r.trial.Cluster.Kill()
		return nil
	}, r.members...)
	if err != nil {
		return err
	}
	for _, m := range r.members {
		if err := m.Start(); err != nil {
			return err
		}
	}
	return r.waitFaultDuration(ctx)
}

// pauseLeader suspends a leader with SIGSTOP for the hold time.
func pauseLeader(ctx context.Context, r *round) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	if err := r.injectFault(ctx, func() error { return v.Signal(syscall.SIGSTOP) }, v); err != nil {
		return err
	}
	waitErr := r.waitFaultDuration(ctx)
	if err := v.Signal(syscall.SIGCONT); err != nil {
		return err
	}
	return waitErr
}

// pauseOften repeatedly suspends a leader for about one lease period, so that it resumes sometimes before and
// sometimes after a new election.
func pauseOften(ctx context.Context, r *round) error {
	for until := time.Now().Add(r.o.faultDuration()); time.Now().Before(until); {
		v, err := r.pickLeader(ctx)
		if err != nil {
			return err
		}
		if err := v.Signal(syscall.SIGSTOP); err != nil {
			return err
		}
		r.victimNames = append(r.victimNames, v.Name)
		timeutil.Sleep(ctx, r.randomDuration(400*time.Millisecond, 2500*time.Millisecond))
		if err := v.Signal(syscall.SIGCONT); err != nil {
			return err
		}
		if err := r.wait(ctx, r.randomDuration(200*time.Millisecond, time.Second)); err != nil {
			return err
		}
	}
	return nil
}

// randomDuration returns a random duration in [minimum, maximum).
func (r *round) randomDuration(minimum, maximum time.Duration) time.Duration {
	return minimum + time.Duration(r.random.Int64N(int64(maximum-minimum)))
}

// rollingRestart stops and starts each node in turn.
func rollingRestart(ctx context.Context, r *round) error {
	for _, m := range r.members {
		r.victimNames = append(r.victimNames, m.Name)
		if err := m.restart(ctx); err != nil {
			return err
		}
	}
	return nil
}

// restart stops the member with SIGTERM, starts it and waits until it is ready.
func (m *member) restart(ctx context.Context) error {
	if err := m.Stop(ctx); err != nil {
		return err
	}
	if err := m.Start(); err != nil {
		return err
	}
	return m.WaitReady(ctx)
}
