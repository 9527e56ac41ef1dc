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
	// relays is the maximum relay rate, and offered the rate sent while a backlog drains, in messages per
	// second.
	relays, offered float64
}

// relayAlone measures the relay rate with an empty queue, first at full speed and then at the given fraction
// of it.
func (o *liveTraffic) relayAlone(ctx context.Context, d time.Duration, share float64) error {
	fast, _, err := o.run(ctx, d, 0)
	if err != nil {
		return err
	}
	o.relays, o.offered = fast, fast*share
	rate, r, err := o.run(ctx, d, o.offered)
	if err != nil {
		return err
	}
	fmt.Printf("empty queue: maximum relay rate %.0f/s; offered %.0f/s, relayed %.0f/s, dot p50 %.1f ms, p99 %.1f ms\n",
		o.relays, o.offered, rate, r.Latency.P50, r.Latency.P99)
	return o.trial.WaitEmpty(ctx)
}

// run sends mail for the duration d and returns the rate at which it reached the next hop.
func (o *liveTraffic) run(ctx context.Context, d time.Duration, rate float64) (float64, load.Report, error) {
	before, began := o.hop.Stats().Recipients, time.Now()
	r, err := o.trial.Load(ctx, load.Options{
		Sessions: o.sessions, Size: o.size, Rate: rate, Duration: d, Domains: []string{liveDomain},
	})
	return float64(o.hop.Stats().Recipients-before) / time.Since(began).Seconds(), r, err
}

// measureDrain measures how fast a backlog drains, first alone and then alongside new mail. drained returns
// the number of backlog messages delivered so far.
func (o *liveTraffic) measureDrain(ctx context.Context, d time.Duration, drained func() int64) error {
	const underWay = 1000
	for drained() < underWay {
		if err := proc.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	before, began := drained(), time.Now()
	if err := proc.Sleep(ctx, d); err != nil {
		return err
	}
	alone := float64(drained()-before) / time.Since(began).Seconds()
	before, began = drained(), time.Now()
	rate, r, err := o.run(ctx, d, o.offered)
	if err != nil {
		return err
	}
	with := float64(drained()-before) / time.Since(began).Seconds()
	fmt.Printf("drain rate without new mail %.0f/s (%.0f %% of the maximum relay rate), with new mail %.0f/s; new mail: offered %.0f/s, relayed %.0f/s (%.0f %%), dot p50 %.1f ms, p99 %.1f ms\n",
		alone, 100*alone/o.relays, with, o.offered, rate, 100*rate/o.offered, r.Latency.P50, r.Latency.P99)
	return nil
}
