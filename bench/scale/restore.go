package scale

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/sink"
	"quorumta/bench/throughput"
	"quorumta/internal/timeutil"
)

// maxOriginals is the maximum number of real messages from which a large queue is copied.
const maxOriginals = 4000

// measureRestoredLevels measures the levels that are reached by restoring a backup.
func (tb depthTestbed) measureRestoredLevels(ctx context.Context, levels []int64, report *DepthReport) error {
	if len(levels) == 0 {
		return nil
	}
	seedBackup := filepath.Join(tb.dir, "originals")
	if err := tb.writeSeedBackup(ctx, min(maxOriginals, levels[len(levels)-1]), seedBackup); err != nil {
		return fmt.Errorf("create the template messages: %w", err)
	}
	for _, level := range levels {
		l := DepthLevel{Queued: level, FillMethod: FilledByRestore}
		if err := tb.measureRestored(ctx, seedBackup, &l); err != nil {
			return fmt.Errorf("%d queued: %w", level, err)
		}
		report.Levels = append(report.Levels, l)
	}
	return nil
}

// writeSeedBackup queues count messages in a temporary cluster and writes its backup to file. An overloaded
// cluster may reject up to half of them.
func (tb depthTestbed) writeSeedBackup(ctx context.Context, count int64, file string) (err error) {
	address := tb.deadAddress
	if tb.Deferred {
		deferringHop, err := throughput.NewHop(sink.Mode{Action: sink.Defer, Stage: sink.AtRcpt})
		if err != nil {
			return err
		}
		defer deferringHop.Close()
		address = deferringHop.Address()
		tb.Cluster.Edit = withSlowRetries(tb.Cluster.Edit)
	}
	c, dir, err := tb.newCluster("seed", address)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop(), os.RemoveAll(dir)) }()
	if err := c.Start(ctx); err != nil {
		return err
	}
	r, err := tb.submit(ctx, c, count)
	if err != nil {
		return err
	}
	if r.Acknowledged < (count+1)/2 {
		return fmt.Errorf("only %d of %d messages were queued: %v", r.Acknowledged, count, r.Rejections[:min(1, len(r.Rejections))])
	}
	if err := tb.waitForQueueSize(ctx, c, r.Acknowledged, count, firstAttemptTimeout); err != nil {
		return err
	}
	_, err = c.Nodes[0].Command(ctx, "cluster", "backup", file)
	return err
}

// withSlowRetries wraps edit to retry after hours instead of minutes, so that no mail becomes due during a
// measurement.
func withSlowRetries(edit func(string, []byte) []byte) func(string, []byte) []byte {
	return func(node string, config []byte) []byte {
		if edit != nil {
			config = edit(node, config)
		}
		return bytes.Replace(config, []byte("F 2h 15m"), []byte("F 12h 6h"), 1)
	}
}

// firstAttemptTimeout is how long to wait until every message has been tried.
const firstAttemptTimeout = 2 * time.Minute

// waitForQueueSize waits until the queue has between minSize and maxSize messages, none of them in flight, and all
// deferred if Deferred is set.
func (tb depthTestbed) waitForQueueSize(ctx context.Context, c *harness.ClusterSubject, minSize, maxSize int64, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	for {
		var count harness.QueueCount
		err := c.Query(ctx, &count, "queue", "count")
		total := int64(count.Total)
		idle := count.InFlight == 0 && (!tb.Deferred || count.Deferred == count.Total)
		if err == nil && len(count.Stale) == 0 && total >= minSize && total <= maxSize && idle {
			return nil
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			return errors.Join(fmt.Errorf("the queue has %d messages (%d deferred, %d in flight), expected %d to %d idle messages; shards that did not respond: %v",
				count.Total, count.Deferred, count.InFlight, minSize, maxSize, count.Stale), err)
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

const (
	// idleCPU is the fraction of a core below which a node counts as idle; Raft heartbeats use 0.045.
	idleCPU = 0.07
	// dueIdleTimeout limits the wait for that if all mail is due, and deferredIdleTimeout if it is deferred.
	dueIdleTimeout      = time.Minute
	deferredIdleTimeout = 30 * time.Minute
)

// waitUntilIdle waits until the nodes have compacted and indexed the restored data, as they would have done while a
// real queue grew. If all mail is due the nodes may never become idle, and are then measured as they are.
func (tb depthTestbed) waitUntilIdle(ctx context.Context, c *harness.ClusterSubject) error {
	idleTimeout := dueIdleTimeout
	if tb.Deferred {
		idleTimeout = deferredIdleTimeout
	}
	start := time.Now()
	cpuBefore, err := totalCPU(c)
	for err == nil && time.Since(start) < idleTimeout {
		err = timeutil.SleepErr(ctx, 2*time.Second)
		if err != nil {
			break
		}
		var cpuNow time.Duration
		cpuNow, err = totalCPU(c)
		// Compare the cores used during the last 2 seconds with the idle threshold of all nodes.
		if err == nil && (cpuNow-cpuBefore).Seconds()/2 < idleCPU*float64(len(c.Nodes)) {
			tb.Logf(fmt.Sprintf("the nodes are idle after %.0f s", time.Since(start).Seconds()))
			return nil
		}
		cpuBefore = cpuNow
	}
	if err == nil {
		tb.Logf(fmt.Sprintf("the nodes are still busy after %s", idleTimeout))
	}
	return err
}

// totalCPU returns the CPU time used by all nodes.
func totalCPU(c *harness.ClusterSubject) (sum time.Duration, err error) {
	for _, n := range c.Nodes {
		t, err := n.CPU()
		if err != nil {
			return 0, err
		}
		sum += t
	}
	return sum, nil
}

// measureRestored restores a cluster with l.Queued copies of the messages in seedBackup, and measures
// it.
func (tb depthTestbed) measureRestored(ctx context.Context, seedBackup string, l *DepthLevel) (err error) {
	start := time.Now()
	inflated := filepath.Join(tb.dir, "copies")
	defer func() { err = errors.Join(err, os.RemoveAll(inflated)) }()
	tb.Logf(fmt.Sprintf("%d queued: writing the backup", l.Queued))
	if err := inflateBackup(seedBackup, inflated, l.Queued); err != nil {
		return err
	}
	c, dir, err := tb.newCluster(fmt.Sprintf("restored-%d", l.Queued), tb.deadAddress)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop(), os.RemoveAll(dir)) }()
	if err := tb.restoreOnAllNodes(ctx, c, inflated); err != nil {
		return err
	}
	if err := os.Remove(inflated); err != nil { // it may occupy half of the disk
		return err
	}
	if err := c.Start(ctx); err != nil {
		return err
	}
	if _, err := c.Nodes[0].Command(ctx, "queue", "release", "--restored"); err != nil {
		return err
	}
	if err := tb.waitForQueueSize(ctx, c, l.Queued, l.Queued, queryTimeout); err != nil {
		return err
	}
	elapsed := time.Since(start)
	l.FillRate = float64(l.Queued) / elapsed.Seconds()
	tb.Logf(fmt.Sprintf("%d queued: restored in %.0f s", l.Queued, elapsed.Seconds()))
	if err := tb.waitUntilIdle(ctx, c); err != nil {
		return err
	}
	return tb.measureLevel(ctx, c, dir, l)
}

// restoreOnAllNodes restores a backup on all nodes concurrently.
func (tb depthTestbed) restoreOnAllNodes(ctx context.Context, c *harness.ClusterSubject, file string) error {
	start := time.Now()
	if info, err := os.Stat(file); err == nil {
		tb.Logf(fmt.Sprintf("restoring %d MB on %d nodes", info.Size()/1_000_000, len(c.Nodes)))
	}
	failed := make(chan error, len(c.Nodes))
	for _, n := range c.Nodes {
		go func() {
			_, err := n.Command(ctx, "cluster", "restore", file)
			failed <- err
		}()
	}
	var err error
	for i := range c.Nodes {
		err = errors.Join(err, <-failed)
		tb.Logf(fmt.Sprintf("%d of %d nodes restored after %.0f s", i+1, len(c.Nodes), time.Since(start).Seconds()))
	}
	return err
}
