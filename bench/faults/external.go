package faults

import (
	"context"
	"errors"
	"time"

	"quorumta/bench/inject"
	"quorumta/bench/sink"
)

// shiftClock shifts a leader's clock by offset for the hold time.
func shiftClock(ctx context.Context, r *round, offset time.Duration) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	err = r.injectFault(ctx, func() error { return inject.SetClock(v.PID(), offset) }, v)
	r.fault.LedShards = nil // no failover is expected
	if err == nil {
		err = r.waitFaultDuration(ctx)
	}
	if !v.IsRunning() {
		return err
	}
	return errors.Join(err, inject.SetClock(v.PID(), 0))
}

// clockAhead and clockBack shift a leader's clock by plus six days and minus one day.
func clockAhead(ctx context.Context, r *round) error { return shiftClock(ctx, r, 6*24*time.Hour) }
func clockBack(ctx context.Context, r *round) error  { return shiftClock(ctx, r, -24*time.Hour) }

// dnsOutage makes the resolver unresponsive for the hold time.
func dnsOutage(ctx context.Context, r *round) error {
	r.resolver.StopResponding()
	defer r.resolver.ResumeResponding()
	return r.waitFaultDuration(ctx)
}

// degradeNextHop puts the next hop in mode m for the hold time.
func degradeNextHop(ctx context.Context, r *round, m sink.Mode) error {
	if err := r.setSinkMode(m); err != nil {
		return err
	}
	return errors.Join(r.waitFaultDuration(ctx), r.setSinkMode(sink.Mode{Delay: sink.Duration(hopDelay)}))
}

// remoteTarpit makes the next hop take five seconds per message.
func remoteTarpit(ctx context.Context, r *round) error {
	return degradeNextHop(ctx, r, sink.Mode{Delay: sink.Duration(5 * time.Second)})
}

// remoteUnresponsive makes the next hop accept connections and never respond.
func remoteUnresponsive(ctx context.Context, r *round) error {
	return degradeNextHop(ctx, r, sink.Mode{Action: sink.Silent})
}

// remoteDefers makes the next hop defer every message.
func remoteDefers(ctx context.Context, r *round) error {
	return degradeNextHop(ctx, r, sink.Mode{Action: sink.Defer})
}

// remoteCloses makes the next hop keep 30% of messages but disconnect without replying.
func remoteCloses(ctx context.Context, r *round) error {
	return degradeNextHop(ctx, r, sink.Mode{Action: sink.Close, Count: true, Percent: 30})
}
