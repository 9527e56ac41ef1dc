package throughput

import (
	"cmp"
	"context"
	"time"

	"quorumta/bench/sink"
)

// Hop is a running sink that serves as the next hop of a subject.
type Hop struct {
	*sink.Sink

	cancel context.CancelFunc
	done   chan struct{}
}

// hopAddress is on loopback but not 127.0.0.1, because an MTA that finds its own address as the next hop
// suspects a loop.
const hopAddress = "127.0.0.77:0"

// NewHop starts a next hop.
func NewHop(m sink.Mode) (*Hop, error) { return openHop(sink.Options{Mode: m}) }

// openHop starts a sink with the given options, by default on hopAddress.
func openHop(o sink.Options) (*Hop, error) {
	o.Listen = cmp.Or(o.Listen, hopAddress)
	s, err := sink.Listen(o)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	h := &Hop{Sink: s, cancel: cancel, done: make(chan struct{})}
	go func() {
		_ = s.Run(ctx)
		close(h.done)
	}()
	return h, nil
}

// Close stops the sink and waits for it.
func (h *Hop) Close() {
	h.cancel()
	<-h.done
}

// Wait waits until the hop has seen want recipients beyond the count before. It gives up after stallTimeout
// without progress, after limit, or when ctx is done. It returns the time of the last arrival, to within 10
// ms, and the number seen.
func (h *Hop) Wait(ctx context.Context, before, want int64, stallTimeout, limit time.Duration) (last time.Time, got int64) {
	last = time.Now()
	deadline := last.Add(limit)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		now := time.Now()
		n := h.Stats().Recipients - before
		if n != got {
			last = now
			got = n
		}
		if got >= want || now.Sub(last) > stallTimeout || now.After(deadline) {
			return last, got
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return last, got
		}
	}
}
