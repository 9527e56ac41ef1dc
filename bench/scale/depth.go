package scale

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
	"quorumta/bench/throughput"
)

// DepthOptions configures MeasureDepth.
type DepthOptions struct {
	// Cluster describes the cluster, and Dir is where it runs.
	Cluster harness.QuorumtaOptions
	Dir     string
	// Levels are the queue sizes to measure, in ascending order. Queued messages have Size bytes. Levels up to
	// Sent are reached in one cluster by sending mail over Sessions connections. Each larger level gets its
	// own cluster, restored from a generated backup.
	Levels []int64
	Sent   int64
	// Deferred makes restored messages have a failed attempt and a retry time hours away. Otherwise they are
	// due for a dead destination, like sent messages, and are scanned repeatedly.
	Deferred bool
	Size     int
	Sessions int
	// Workload is the new mail whose rate is measured.
	Workload throughput.Workload
	Work     throughput.Options
	Logf     func(string)
}

// FillMethod is how the queue was filled.
type FillMethod string

// Values of FillMethod.
const (
	FilledBySMTP    FillMethod = "sent"     // by SMTP
	FilledByRestore FillMethod = "restored" // from a backup
)

// DepthLevel is the performance of a cluster at one queue size.
type DepthLevel struct {
	Queued int64 `json:"queued"`
	// FillMethod is how the queue was filled, and FillRate the rate of the last fill.
	FillMethod FillMethod        `json:"way,omitempty"`
	FillRate   float64           `json:"filled_per_s,omitempty"`
	Result     throughput.Result `json:"result"`
	// CountSeconds and ListSeconds are the durations of "queue count" and "queue list --limit 100", in seconds.
	CountSeconds float64 `json:"count_s"`
	ListSeconds  float64 `json:"list_s"`
	// Memory and Disk are the largest anonymous memory and disk usage of any node, in bytes.
	Memory int64 `json:"memory"`
	Disk   int64 `json:"disk"`
}

// DepthReport holds all levels. The first is an empty queue.
type DepthReport struct {
	Levels []DepthLevel `json:"levels"`
}

// deadDomain is the destination of the queued mail. Nothing listens there.
const deadDomain = "dead.example"

// depthTestbed holds the state shared by the clusters of one MeasureDepth call.
type depthTestbed struct {
	DepthOptions
	hop         *throughput.Hop
	dir         string
	deadAddress string // address of the dead domain
}

// MeasureDepth measures a cluster at each level.
func MeasureDepth(ctx context.Context, o DepthOptions) (report DepthReport, err error) {
	hop, err := throughput.NewHop(sink.Mode{})
	if err != nil {
		return report, err
	}
	defer hop.Close()
	g := depthTestbed{DepthOptions: o, hop: hop}
	g.dir, err = os.MkdirTemp(o.Dir, "depth-")
	if err != nil {
		return report, err
	}
	defer func() { _ = os.RemoveAll(g.dir) }()
	g.deadAddress, err = harness.FreeAddress()
	if err != nil {
		return report, err
	}
	few := 0
	for few < len(o.Levels) && o.Levels[few] <= o.Sent {
		few++
	}
	if err := g.measureSentLevels(ctx, append([]int64{0}, o.Levels[:few]...), &report); err != nil {
		return report, err
	}
	return report, g.measureRestoredLevels(ctx, o.Levels[few:], &report)
}

// newCluster configures a cluster in its own directory and routes deadDomain to the address dead. It does not
// start the cluster.
func (tb depthTestbed) newCluster(name, dead string) (c *harness.ClusterSubject, dir string, err error) {
	dir = filepath.Join(tb.dir, name)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, "", err
	}
	o := tb.Cluster
	o.Edit = func(node string, config []byte) []byte {
		if tb.Cluster.Edit != nil {
			config = tb.Cluster.Edit(node, config)
		}
		return harness.PrependRouter(config, fmt.Sprintf("{name: dead, if: rcpt.domain == %q, hosts: [%q]}", deadDomain, dead))
	}
	c, err = harness.NewClusterSubject(harness.SubjectEnv{Dir: dir, Hop: tb.hop.Address()}, o)
	return c, dir, err
}

// measureSentLevels measures the levels that are reached by sending mail.
func (tb depthTestbed) measureSentLevels(ctx context.Context, levels []int64, report *DepthReport) (err error) {
	c, dir, err := tb.newCluster("sent", tb.deadAddress)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop(), os.RemoveAll(dir)) }()
	if err := c.Start(ctx); err != nil {
		return err
	}
	var queued int64
	for _, level := range levels {
		l := DepthLevel{Queued: level}
		if level > queued {
			l.FillMethod = FilledBySMTP
			l.FillRate, err = tb.fill(ctx, c, level-queued)
			if err != nil {
				return err
			}
			queued = level
		}
		if err := tb.measureLevel(ctx, c, dir, &l); err != nil {
			return err
		}
		report.Levels = append(report.Levels, l)
	}
	return nil
}

// fill queues count more messages and returns the acceptance rate.
func (tb depthTestbed) fill(ctx context.Context, c *harness.ClusterSubject, count int64) (rate float64, err error) {
	r, err := tb.submit(ctx, c, count)
	if err == nil && r.Acknowledged != count {
		err = fmt.Errorf("%d of %d messages were queued: %v", r.Acknowledged, count, r.Rejections[:min(1, len(r.Rejections))])
	}
	return r.Rate, err
}

// submit sends count messages for deadDomain over long-lived connections.
func (tb depthTestbed) submit(ctx context.Context, c *harness.ClusterSubject, count int64) (r load.Report, err error) {
	l, err := load.New(load.Options{Targets: c.Addresses(), Sessions: tb.Sessions, Count: count, Size: tb.Size,
		Domains: []string{deadDomain}, PerConnection: 10_000, ConnectTimeout: 10 * time.Second, DotTimeout: 5 * time.Minute})
	if err != nil {
		return r, err
	}
	return l.Run(ctx), nil
}

// measureLevel measures new mail, resource usage and query times at the current queue size, and stores the
// results in l.
func (tb depthTestbed) measureLevel(ctx context.Context, c *harness.ClusterSubject, dir string, l *DepthLevel) (err error) {
	l.Result, err = throughput.Run(ctx, fmt.Sprintf("quorumta-%d", len(c.Nodes)), c, tb.hop, tb.Workload, tb.Work)
	if err != nil {
		return err
	}
	l.Result.Histogram = nil
	for _, p := range l.Result.Nodes {
		l.Memory = max(l.Memory, p.Memory)
	}
	for _, n := range c.Nodes {
		l.Disk = max(l.Disk, harness.DiskUsage(filepath.Join(dir, n.Name)))
	}
	l.CountSeconds, err = timeQueueCount(ctx, c, l.Queued)
	if err != nil {
		return err
	}
	l.ListSeconds, err = timed(func() error {
		_, err := c.Nodes[0].Command(ctx, "queue", "list", "--limit", "100")
		return err
	})
	tb.Logf(fmt.Sprintf("%d queued: accepted %.0f/s, relayed %.0f/s, p99 %.1f ms, count %.2f s, list %.2f s, memory %d MB, disk %d MB",
		l.Queued, l.Result.AcceptRate, l.Result.RelayRate, l.Result.Latency.P99, l.CountSeconds, l.ListSeconds, l.Memory/1_000_000, l.Disk/1_000_000))
	return err
}

// queryTimeout is how long to wait until every shard's leader responds to queries.
const queryTimeout = 30 * time.Second

// timeQueueCount returns the duration of a "queue count" that reaches all shards and finds at least queued
// messages, retrying until queryTimeout.
func timeQueueCount(ctx context.Context, c *harness.ClusterSubject, queued int64) (seconds float64, err error) {
	deadline := time.Now().Add(queryTimeout)
	for {
		var count harness.QueueCount
		seconds, err = timed(func() error { return c.Query(ctx, &count, "queue", "count") })
		if err == nil && len(count.Stale) == 0 && int64(count.Total) >= queued {
			return seconds, nil
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			return 0, errors.Join(fmt.Errorf("the queue has %d messages, expected %d; shards that did not respond: %v", count.Total, queued, count.Stale), err)
		}
	}
}

// timed calls f and returns its duration in seconds.
func timed(f func() error) (seconds float64, err error) {
	started := time.Now()
	err = f()
	return time.Since(started).Seconds(), err
}
