package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"text/tabwriter"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// backlogCmd implements "bench backlog".
type backlogCmd struct {
	Binary       string        `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Count        int64         `help:"Number of messages, half for each host." default:"200000"`
	Size         int           `help:"Message size in bytes." default:"10000"`
	Sessions     int           `help:"Number of SMTP sessions, spread over all nodes." default:"50"`
	Window       time.Duration `help:"Length of the periods at the start and end of the run whose rates are compared." default:"20s"`
	DrainTimeout time.Duration `help:"Timeout for draining the queue." default:"30m" name:"drain"`
	RateFraction float64       `help:"Rate of new mail for a third host while the queue drains, as a fraction of the maximum relay rate." default:"0.25" name:"share"`
	ProbeRate    float64       `help:"Messages per second at which the delay of new mail is measured while the queue drains." default:"50" name:"everyday"`
}

// Run queues mail for a host that refuses connections and one that never responds, restarts a node, brings
// both hosts back, and waits until all mail is delivered.
func (c *backlogCmd) Run(ctx context.Context) error {
	if c.ProbeRate <= 0 {
		return fmt.Errorf("--everyday is %g, but must be above 0", c.ProbeRate)
	}
	dir, err := os.MkdirTemp("", "backlog-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	sinkCtx, cancel := context.WithCancel(ctx)
	var sinks sync.WaitGroup
	defer sinks.Wait()
	defer cancel()
	silentSink, err := startSink(sinkCtx, &sinks, sink.Mode{Action: sink.Silent})
	if err != nil {
		return err
	}
	live, err := startSink(sinkCtx, &sinks, sink.Mode{})
	if err != nil {
		return err
	}
	t, err := harness.StartTrial(ctx, harness.TrialOptions{
		Binary: c.Binary, Dir: dir, Nodes: 3, Trust: harness.LoopbackNetwork, Sink: sink.Mode{Action: sink.Refuse},
		Edit: func(_ string, config []byte) []byte {
			config = bytes.Replace(config, []byte("F 2h 15m"), []byte("F 2h 1m"), 1)
			config = harness.PrependRouter(config, fmt.Sprintf("{name: live, if: rcpt.domain == %q, hosts: [%q]}", liveDomain, live.Address()))
			return harness.PrependRouter(config, fmt.Sprintf("{name: silent, if: rcpt.domain == \"silent.example\", hosts: [%q]}", silentSink.Address()))
		},
	})
	if err != nil {
		return err
	}
	defer t.Close()
	traffic := &liveTraffic{trial: t, hop: live, sessions: c.Sessions, size: c.Size, probeRate: c.ProbeRate}
	if err := traffic.relayAlone(ctx, c.Window, c.RateFraction); err != nil {
		return err
	}
	if err := c.fill(ctx, t); err != nil {
		return err
	}
	if err := c.printUsage(t, dir, "queued"); err != nil {
		return err
	}
	if err := restart(ctx, t.Cluster.Nodes[1]); err != nil {
		return err
	}
	return c.drain(ctx, t, traffic, silentSink, dir)
}

// startSink starts an SMTP sink that runs until ctx is done.
func startSink(ctx context.Context, running *sync.WaitGroup, m sink.Mode) (*sink.Sink, error) {
	s, err := sink.Listen(sink.Options{Listen: "127.0.0.1:0", Mode: m})
	if err == nil {
		running.Go(func() { _ = s.Run(ctx) })
	}
	return s, err
}

// fill queues the messages and prints the acceptance rates at the start and at the end.
func (c *backlogCmd) fill(ctx context.Context, t *harness.Trial) error {
	var mu sync.Mutex
	var times []time.Time
	r, err := t.Load(ctx, load.Options{
		Sessions: c.Sessions, Count: c.Count, Size: c.Size, Domains: []string{"refuse.example", "silent.example"},
		OnRecord: func(r load.Record) {
			if r.Class == load.Acknowledged {
				mu.Lock()
				times = append(times, r.At)
				mu.Unlock()
			}
		},
	})
	if err != nil {
		return err
	}
	if r.Acknowledged != c.Count {
		return fmt.Errorf("only %d of %d messages were acknowledged: %v", r.Acknowledged, c.Count, r.Rejections[:min(3, len(r.Rejections))])
	}
	first := 0
	last := 0
	for _, at := range times {
		if at.Sub(r.Started) < c.Window {
			first++
		}
		if r.Ended.Sub(at) < c.Window {
			last++
		}
	}
	s := c.Window.Seconds()
	fmt.Printf("accepted %d at %.0f/s; first %.0f s %.0f/s, last %.0f s %.0f/s: %.0f %%\n",
		r.Acknowledged, r.Rate, s, float64(first)/s, s, float64(last)/s, 100*float64(last)/float64(max(1, first)))
	return nil
}

// printUsage prints the memory and disk usage of each node.
func (c *backlogCmd) printUsage(t *harness.Trial, dir, phase string) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', 0)
	for _, n := range t.Cluster.Nodes {
		now, peak, err := n.Memory()
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "%s\t%s\tmemory %d MB\tpeak %d MB\tdisk %d MB\n",
			phase, n.Name, now/megabyte, peak/megabyte, harness.DiskUsage(filepath.Join(dir, n.Name))/megabyte)
	}
	return w.Flush()
}

// restart kills and restarts a node, and prints how long it took to become ready.
func restart(ctx context.Context, n *harness.Node) error {
	n.Kill()
	started := time.Now()
	if err := n.Start(); err != nil {
		return err
	}
	if err := n.WaitReady(ctx); err != nil {
		return err
	}
	fmt.Printf("%s killed and restarted: ready after %.2f s\n", n.Name, time.Since(started).Seconds())
	return nil
}

// drain brings both hosts back and waits until all mail is delivered.
func (c *backlogCmd) drain(ctx context.Context, t *harness.Trial, traffic *liveTraffic, silentSink *sink.Sink, dir string) error {
	if err := errors.Join(t.Sink.SetMode(sink.Mode{}), silentSink.SetMode(sink.Mode{})); err != nil {
		return err
	}
	started := time.Now()
	waiting, cancel := context.WithTimeout(ctx, c.DrainTimeout)
	defer cancel()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	drained := func() int64 { return t.Sink.Stats().Recipients + silentSink.Stats().Recipients }
	if err := traffic.measureDrain(waiting, c.Window, c.Count, drained); err != nil {
		return err
	}
	for {
		got := drained()
		if got == c.Count {
			break
		}
		select {
		case <-tick.C:
		case <-waiting.Done():
			return fmt.Errorf("only %d of %d messages were delivered after %v", got, c.Count, c.DrainTimeout)
		}
	}
	elapsed := time.Since(started).Seconds()
	copies := t.Sink.Stats().Copies + silentSink.Stats().Copies - c.Count
	fmt.Printf("drained %d in %.0f s (%.0f/s), duplicates %d\n", c.Count, elapsed, float64(c.Count)/elapsed, copies)
	return c.printUsage(t, dir, "drained")
}
