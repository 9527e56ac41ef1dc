package main

import (
	"context"
	"fmt"
	"time"

	"quorumta/bench/load"
	"quorumta/bench/proc"
	"quorumta/bench/sink"
	"quorumta/bench/trial"
)

// liveDomain receives new mail that is unrelated to the backlog.
const liveDomain = "live.example"

// liveTraffic sends new mail to a healthy next hop, to compare its rate with and without a backlog.
type liveTraffic struct {
	trial    *trial.Trial
	hop      *sink.Sink
	sessions int
	size     int
	// relayRate is the maximum relay rate, and offeredRate the rate sent while a backlog drains, in messages per
	// second.
	relayRate, offeredRate float64
}

// relayAlone measures the relay rate with an empty queue, first at full speed and then at the given fraction
// of it.
func (l *liveTraffic) relayAlone(ctx context.Context, d time.Duration, share float64) error {
	fast, _, err := l.run(ctx, d, 0)
	if err != nil {
		return err
	}
	l.relayRate, l.offeredRate = fast, fast*share
	rate, r, err := l.run(ctx, d, l.offeredRate)
	if err != nil {
		return err
	}
	fmt.Printf("empty queue: maximum relay rate %.0f/s; offered %.0f/s, relayed %.0f/s, dot p50 %.1f ms, p99 %.1f ms\n",
		l.relayRate, l.offeredRate, rate, r.Latency.P50, r.Latency.P99)
	return l.trial.WaitEmpty(ctx)
}

// run sends mail for the duration d and returns the rate at which it reached the next hop.
func (l *liveTraffic) run(ctx context.Context, d time.Duration, rate float64) (float64, load.Report, error) {
	before, start := l.hop.Stats().Recipients, time.Now()
	r, err := l.trial.Load(ctx, load.Options{
		Sessions: l.sessions, Size: l.size, Rate: rate, Duration: d, Domains: []string{liveDomain},
	})
	return float64(l.hop.Stats().Recipients-before) / time.Since(start).Seconds(), r, err
}

// measureDrain measures how fast a backlog drains, first alone and then alongside new mail. drained returns
// the number of backlog messages delivered so far.
func (l *liveTraffic) measureDrain(ctx context.Context, d time.Duration, drained func() int64) error {
	const inFlight = 1000
	for drained() < inFlight {
		if err := proc.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	before, start := drained(), time.Now()
	if err := proc.Sleep(ctx, d); err != nil {
		return err
	}
	rateAlone := float64(drained()-before) / time.Since(start).Seconds()
	before, start = drained(), time.Now()
	rate, r, err := l.run(ctx, d, l.offeredRate)
	if err != nil {
		return err
	}
	rateWithLive := float64(drained()-before) / time.Since(start).Seconds()
	fmt.Printf("drain rate without new mail %.0f/s (%.0f %% of the maximum relay rate), with new mail %.0f/s; new mail: offered %.0f/s, relayed %.0f/s (%.0f %%), dot p50 %.1f ms, p99 %.1f ms\n",
		rateAlone, 100*rateAlone/l.relayRate, rateWithLive, l.offeredRate, rate, 100*rate/l.offeredRate, r.Latency.P50, r.Latency.P99)
	return nil
}
