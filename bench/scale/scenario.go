package scale

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// scenario is one large workload.
type scenario struct {
	// name and size label its row. timeLimit is its time limit.
	name      string
	size      int
	timeLimit time.Duration
	// prepare, if not nil, writes the input files and edits the node's configuration.
	prepare func(b *largeTestbed, config []byte) ([]byte, error)
	// settle, if not nil, waits until the node is ready. It runs before the background load starts.
	settle func(ctx context.Context, b *largeTestbed) error
	// run runs the workload and returns its duration.
	run func(ctx context.Context, b *largeTestbed) (time.Duration, error)
}

// largeTestbed is the environment of one scenario.
type largeTestbed struct {
	*harness.Trial
	// dir holds the scenario's files. backgroundHop is the next hop of the background messages.
	dir           string
	backgroundHop *sink.Sink
	// hops are the scenario's own next hops. They run until sinkCtx is done.
	hops    []*sink.Sink
	sinkCtx context.Context
	running *sync.WaitGroup
}

// listen starts another next hop.
func (tb *largeTestbed) listen(address string, m sink.Mode) (*sink.Sink, error) {
	s, err := sink.Listen(sink.Options{Listen: address, Mode: m})
	if err == nil {
		tb.running.Go(func() { _ = s.Run(tb.sinkCtx) })
	}
	return s, err
}

// runScenario runs one scenario on a new node.
func (c *LargeCommand) runScenario(ctx context.Context, w scenario) (row scenarioResult, err error) {
	row = scenarioResult{Name: w.name, Size: w.size, TimeLimit: w.timeLimit}
	dir, err := os.MkdirTemp("", "large-")
	if err != nil {
		return row, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	b := &largeTestbed{dir: dir, running: &sync.WaitGroup{}}
	defer b.running.Wait()
	sinkCtx, stop := context.WithCancel(ctx)
	defer stop()
	b.sinkCtx = sinkCtx
	b.backgroundHop, err = b.listen("127.0.0.1:0", sink.Mode{})
	if err != nil {
		return row, err
	}
	var prepareErr error
	starting, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	b.Trial, err = harness.StartTrial(starting, harness.TrialOptions{
		Binary: c.Binary, Dir: filepath.Join(dir, "cluster"), Nodes: 1, Trust: harness.LoopbackNetwork, Edit: func(_ string, config []byte) []byte {
			config = harness.PrependRouter(config,
				fmt.Sprintf("{name: beside, if: rcpt.domain == %q, hosts: [%q]}", backgroundDomain, b.backgroundHop.Address()))
			if w.prepare != nil {
				config, prepareErr = w.prepare(b, config)
			}
			return config
		},
	})
	err = errors.Join(prepareErr, err)
	if err != nil {
		return row, err
	}
	defer b.Close()
	return row, b.measure(ctx, w, c.Timeout, &row)
}

// measure runs the scenario under background load and fills in row.
func (tb *largeTestbed) measure(ctx context.Context, w scenario, wait time.Duration, row *scenarioResult) error {
	working, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if w.settle != nil {
		if err := w.settle(working, tb); err != nil {
			return err
		}
	}
	background, err := startBackgroundLoad(ctx, tb.Trial, tb.backgroundHop)
	if err != nil {
		return err
	}
	node := tb.Cluster.Nodes[0]
	before, beforeErr := node.CPU()
	row.Duration, err = w.run(working, tb)
	after, afterErr := node.CPU()
	row.CPU = after - before
	var backgroundErr, memErr error
	row.Background, backgroundErr = background.finish(ctx)
	_, row.Memory, memErr = node.Memory()
	return errors.Join(err, backgroundErr, memErr, beforeErr, afterErr)
}

// waitDelivered waits until the next hops have seen the given number of recipients, and fails on duplicates.
func (tb *largeTestbed) waitDelivered(ctx context.Context, recipients int, hops ...*sink.Sink) error {
	var got, copies int64
	err := harness.WaitFor(ctx, "the mail to arrive", 20*time.Millisecond, func() (bool, error) {
		got = 0
		copies = 0
		for _, s := range hops {
			stats := s.Stats()
			got += stats.Recipients
			copies += stats.Copies
		}
		return got >= int64(recipients), nil
	})
	if err != nil {
		return fmt.Errorf("%d of %d recipients: %w", got, recipients, err)
	}
	if copies > got {
		return fmt.Errorf("%d recipients received duplicates", copies-got)
	}
	return nil
}

// send runs a load and fails unless every message is acknowledged.
func (tb *largeTestbed) send(ctx context.Context, o load.Options) error {
	r, err := tb.Load(ctx, o)
	if err == nil && r.Acknowledged != o.Count {
		err = fmt.Errorf("%d of %d messages were acknowledged: %v", r.Acknowledged, o.Count, r.Rejections[:min(3, len(r.Rejections))])
	}
	return err
}

// largeMessagesScenario sends count messages of the given size concurrently.
func largeMessagesScenario(count, size int) scenario {
	return scenario{
		name: "messages of " + fmt.Sprintf("%.3g MB", float64(size)/megabyte), size: count,
		run: func(ctx context.Context, b *largeTestbed) (time.Duration, error) {
			start := time.Now()
			if err := b.send(ctx, load.Options{Sessions: count, Count: int64(count), Size: size, DotTimeout: 5 * time.Minute}); err != nil {
				return 0, err
			}
			err := b.waitDelivered(ctx, count, b.Sink)
			return time.Since(start), err
		},
	}
}

const (
	// outageZone is the DNS zone of the domains in the outage scenario.
	outageZone = "away.example"
	// maxHosts is the number of addresses that these domains share.
	maxHosts = 50
)

// outageScenario queues mail for many domains, each with its own host name, while their hosts refuse
// connections. It measures the time to deliver it once they return, with retries every 10 seconds.
func outageScenario(domains int) scenario {
	return scenario{
		name: "domains back after an outage", size: domains,
		prepare: func(b *largeTestbed, config []byte) ([]byte, error) {
			records := []byte("$ORIGIN " + outageZone + ".\n$TTL 3600\n@ IN SOA ns hostmaster 1 3600 600 86400 60\n@ IN NS ns\nns IN A 127.0.0.1\n")
			for i := range domains {
				if i < maxHosts {
					s, err := b.listen(fmt.Sprintf("127.77.0.%d:0", i+1), sink.Mode{Action: sink.Refuse})
					if err != nil {
						return nil, err
					}
					b.hops = append(b.hops, s)
				}
				host, port, err := net.SplitHostPort(b.hops[i%maxHosts].Address())
				if err != nil {
					return nil, err
				}
				records = fmt.Appendf(records, "_smtp._tcp.d%d IN SRV 0 0 %s mx.d%d\nmx.d%d IN A %s\n", i, port, i, i, host)
			}
			file := filepath.Join(b.dir, "zone")
			config = bytes.Replace(config, []byte("F 2h 15m"), []byte("F 2h 10s"), 1)
			config = fmt.Appendf(config, "\ndns: {servers: [127.0.0.1], zones: {%s: {file: %s}}}\n", outageZone, file)
			router := `{name: away, if: 'rcpt.domain.endsWith(".` + outageZone + `")', mx: {check_srv: smtp}, dane: off, mta_sts: off}`
			return harness.PrependRouter(config, router), os.WriteFile(file, records, 0o644)
		},
		run: func(ctx context.Context, b *largeTestbed) (time.Duration, error) {
			var names []string
			for i := range domains {
				names = append(names, fmt.Sprintf("d%d.%s", i, outageZone))
			}
			if err := b.send(ctx, load.Options{Sessions: 20, Count: int64(domains), Size: 2000, Domains: names}); err != nil {
				return 0, err
			}
			start := time.Now()
			for _, s := range b.hops {
				if err := s.SetMode(sink.Mode{}); err != nil {
					return 0, err
				}
			}
			err := b.waitDelivered(ctx, domains, b.hops...)
			return time.Since(start), err
		},
	}
}
