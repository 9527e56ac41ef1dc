package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
	"quorumta/internal/timeutil"
)

// liveDomain receives new mail that is unrelated to the backlog.
const liveDomain = "live.example"

// liveTraffic sends new mail to a healthy next hop, to compare its rate with and without a backlog.
type liveTraffic struct {
	trial    *harness.Trial
	hop      *sink.Sink
	sessions int
	size     int
	// relayRate is the maximum relay rate, and offeredRate the rate sent while a backlog drains, in messages per
	// second.
	relayRate, offeredRate float64
	// probeRate is a rate far below saturation, at which the delay is measured.
	probeRate float64
}

// relayAlone measures the relay rate with an empty queue, first at full speed and then at the given fraction
// of it.
func (l *liveTraffic) relayAlone(ctx context.Context, d time.Duration, share float64) error {
	fast, _, err := l.run(ctx, d, 0)
	if err != nil {
		return err
	}
	l.relayRate = fast
	l.offeredRate = fast * share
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
	before := l.hop.Stats().Recipients
	start := time.Now()
	r, err := l.trial.Load(ctx, load.Options{
		Sessions: l.sessions, Size: l.size, Rate: rate, Duration: d, Domains: []string{liveDomain},
	})
	return float64(l.hop.Stats().Recipients-before) / time.Since(start).Seconds(), r, err
}

// measureDelays sends mail at l.probeRate for the duration d, and waits until all of it has arrived. It returns the
// times from the start of each submission to the arrival, in ascending order.
func (l *liveTraffic) measureDelays(ctx context.Context, d time.Duration) ([]time.Duration, error) {
	var mu sync.Mutex // guards startedAt
	startedAt := map[string]time.Time{}
	report, err := l.trial.Load(ctx, load.Options{
		Sessions: l.sessions, Size: l.size, Rate: l.probeRate, Duration: d, Domains: []string{liveDomain},
		OnRecord: func(r load.Record) {
			mu.Lock()
			defer mu.Unlock()
			startedAt[r.ID] = r.StartedAt
		},
	})
	if err != nil {
		return nil, err
	}
	if len(startedAt) == 0 || report.Acknowledged < int64(len(startedAt)) {
		return nil, fmt.Errorf("only %d of %d new messages were acknowledged", report.Acknowledged, len(startedAt))
	}
	var delays []time.Duration
	err = harness.WaitFor(ctx, "the new mail", time.Second, func() (bool, error) {
		delays = delays[:0]
		err := l.hop.Each(func(seen sink.Arrival) error {
			if at, ok := startedAt[seen.ID]; ok {
				delays = append(delays, seen.First.Sub(at).Round(time.Millisecond))
			}
			return nil
		})
		return len(delays) == len(startedAt), err
	})
	slices.Sort(delays)
	return delays, err
}

// measureDrain measures and prints how fast a backlog drains, first alone and then alongside new mail. drained
// returns the number of the backlog's total messages that have been delivered so far.
func (l *liveTraffic) measureDrain(ctx context.Context, d time.Duration, total int64, drained func() int64) error {
	// Start measuring only once the drain is under way.
	const warmUpMessages = 1000
	for drained() < warmUpMessages {
		if err := timeutil.SleepErr(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	before := drained()
	start := time.Now()
	if err := timeutil.SleepErr(ctx, d); err != nil {
		return err
	}
	rateAlone := float64(drained()-before) / time.Since(start).Seconds()
	delays, err := l.measureDelays(ctx, d)
	if err != nil {
		return err
	}
	fmt.Printf("new mail at %.0f/s: all %d arrived, after p50 %v, p99 %v, max %v; backlog left: %d\n", l.probeRate, len(delays),
		delays[(len(delays)-1)/2], delays[(len(delays)*99-1)/100], delays[len(delays)-1], total-drained())
	before = drained()
	start = time.Now()
	rate, r, err := l.run(ctx, d, l.offeredRate)
	if err != nil {
		return err
	}
	rateWithLive := float64(drained()-before) / time.Since(start).Seconds()
	fmt.Printf("drain rate without new mail %.0f/s (%.0f %% of the maximum relay rate), with new mail %.0f/s; new mail: offered %.0f/s, relayed %.0f/s (%.0f %%), dot p50 %.1f ms, p99 %.1f ms\n",
		rateAlone, 100*rateAlone/l.relayRate, rateWithLive, l.offeredRate, rate, 100*rate/l.offeredRate, r.Latency.P50, r.Latency.P99)
	return nil
}
