package faults

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/inject"
)

// withDiskFault applies do to a leader's disk, waits for the hold time, and applies undo.
func withDiskFault(ctx context.Context, r *round, do, undo func(*inject.Disk) error) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	err = r.injectFault(ctx, func() error { return do(v.disk) }, v)
	if err == nil {
		err = r.waitFaultDuration(ctx)
	}
	return errors.Join(err, undo(v.disk))
}

// diskFull fills a leader's disk completely.
func diskFull(ctx context.Context, r *round) error {
	return withDiskFault(ctx, r, func(d *inject.Disk) error { return d.Fill(0) }, (*inject.Disk).Unfill)
}

// diskLow fills a leader's disk to half of the configured minimum free space.
func diskLow(ctx context.Context, r *round) error {
	return withDiskFault(ctx, r, func(d *inject.Disk) error { return d.Fill(50_000_000) }, (*inject.Disk).Unfill)
}

// diskHangs freezes a leader's file system.
func diskHangs(ctx context.Context, r *round) error {
	return withDiskFault(ctx, r, (*inject.Disk).Freeze, (*inject.Disk).Thaw)
}

// diskSlow throttles a leader's disk to 20 writes per second. A node tolerates that for ten seconds or more, so the
// hold time begins only when it has given up its shards.
func diskSlow(ctx context.Context, r *round) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	err = r.injectFault(ctx, func() error { return v.disk.Throttle(20) }, v)
	if err == nil {
		err = r.awaitFailover(ctx, v)
	}
	if err == nil {
		err = r.waitFaultDuration(ctx)
	}
	return errors.Join(err, v.disk.Unthrottle())
}

// awaitFailover waits until other nodes lead the victim's shards and deliver their mail. The failover is timed by
// new mail, since the victim has delivered its backlog by then.
func (r *round) awaitFailover(ctx context.Context, v *member) error {
	return harness.WaitFor(ctx, v.Name+" to give up its shards", harness.QueryInterval, func() (bool, error) {
		first, _ := r.deliveredByOthers(r.fault, r.fault.At, time.Now())
		if first.IsZero() {
			return false, nil
		}
		r.delegatedAfter = first.Sub(r.fault.At)
		failure, err := newNodeFailure(ctx, r.trial, v.Node)
		return len(failure.LedShards) == 0, err
	})
}

// diskFails makes a leader's disk fail and checks that the node exits by itself.
func diskFails(ctx context.Context, r *round) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	if err := r.injectFault(ctx, v.disk.Fail, v); err != nil {
		return err
	}
	from := time.Now()
	for v.IsRunning() && time.Since(from) < r.o.faultDuration() {
		if err := r.wait(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	running := v.IsRunning()
	if err := r.wait(ctx, time.Until(from.Add(r.o.faultDuration()))); err != nil {
		return err
	}
	v.Kill()
	if err := v.disk.Remount(ctx); err != nil {
		return err
	}
	if running {
		return fmt.Errorf("%s was still running %v after its disk failed", v.Name, r.o.faultDuration())
	}
	return nil
}

// powerLoss kills the victims and discards their unsynced writes.
func powerLoss(ctx context.Context, r *round, victims ...*member) error {
	err := r.injectFault(ctx, func() error {
		var errs []error
		for _, v := range victims {
			errs = append(errs, v.disk.Fail(), v.Signal(syscall.SIGKILL))
		}
		for _, v := range victims {
			v.Kill()
		}
		return errors.Join(errs...)
	}, victims...)
	if err == nil {
		err = r.waitFaultDuration(ctx)
	}
	for _, v := range victims {
		err = errors.Join(err, v.disk.Remount(ctx))
	}
	return err
}

// powerOne cuts the power to one leader.
func powerOne(ctx context.Context, r *round) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	return powerLoss(ctx, r, v)
}

// powerMajority cuts the power to a majority of nodes.
func powerMajority(ctx context.Context, r *round) error {
	return powerLoss(ctx, r, r.pickMembers(r.majority())...)
}

// powerAll cuts the power to all nodes.
func powerAll(ctx context.Context, r *round) error { return powerLoss(ctx, r, r.members...) }
