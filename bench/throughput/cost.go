package throughput

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/measure"
	"quorumta/bench/sink"
)

// CostOptions configures MeasureCost.
type CostOptions struct {
	// Cluster describes the cluster, and Dir is where it runs.
	Cluster  harness.QuorumtaOptions
	Dir      string
	Workload Workload
	Work     Options
	// Idle is how long to measure the idle cluster; 0 skips that.
	Idle time.Duration
	// NoSyncs skips the second run, which counts syncs under strace.
	NoSyncs bool
	// NoAllocations skips counting allocations, which waits for each node to update its runtime metrics.
	NoAllocations bool
}

// NodeCost is the resource usage of one node.
type NodeCost struct {
	Name string `json:"name"`
	// CPU (milliseconds), Syncs, Allocations and Allocated (bytes) are per accepted message. Written (to disk)
	// and Sent (to other nodes) are bytes per accepted byte.
	CPU         float64 `json:"cpu_ms"`
	Written     float64 `json:"written_per_byte"`
	Syncs       float64 `json:"syncs"`
	Sent        float64 `json:"sent_per_byte"`
	Allocations float64 `json:"allocations"`
	Allocated   float64 `json:"allocated_bytes"`
	// Idle is the CPU time per idle second, in milliseconds.
	Idle float64 `json:"idle_cpu_ms_per_s"`
	// Memory is the anonymous memory at the end of the run, in bytes.
	Memory int64 `json:"memory"`
}

// CostReport holds the usage of each node, the total, and the workload's result.
type CostReport struct {
	Nodes  []NodeCost `json:"nodes"`
	Sum    NodeCost   `json:"sum"`
	Result Result     `json:"result"`
}

// MeasureCost runs a cluster and measures its resource usage. Unless NoSyncs is set, it runs a second cluster
// under strace, only to count syncs.
func MeasureCost(ctx context.Context, o CostOptions) (CostReport, error) {
	report, err := measureCluster(ctx, o, false)
	if err != nil || o.NoSyncs {
		report.computeSum()
		return report, err
	}
	traced, err := measureCluster(ctx, o, true)
	if err != nil {
		return report, fmt.Errorf("counting syncs: %w", err)
	}
	for i := range report.Nodes {
		report.Nodes[i].Syncs = traced.Nodes[i].Syncs
	}
	report.computeSum()
	return report, nil
}

// computeSum sets Sum to the total of all nodes.
func (r *CostReport) computeSum() {
	r.Sum = NodeCost{Name: "all"}
	for _, n := range r.Nodes {
		r.Sum.CPU += n.CPU
		r.Sum.Written += n.Written
		r.Sum.Syncs += n.Syncs
		r.Sum.Sent += n.Sent
		r.Sum.Allocations += n.Allocations
		r.Sum.Allocated += n.Allocated
		r.Sum.Idle += n.Idle
		r.Sum.Memory += n.Memory
	}
}

// measureCluster starts a cluster, measures it and stops it. If traced is true, the nodes run under strace.
func measureCluster(ctx context.Context, o CostOptions, traced bool) (report CostReport, err error) {
	hop, err := NewHop(sink.Mode{})
	if err != nil {
		return report, err
	}
	defer hop.Close()
	dir, err := os.MkdirTemp(o.Dir, "cost-")
	if err != nil {
		return report, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if traced {
		o.Cluster.Wrapper = func(node string) []string {
			return []string{"strace", "-f", "--seccomp-bpf", "-q", "-e", "trace=fsync,fdatasync,sync_file_range,syncfs",
				"-e", "signal=none", "-o", traceFile(dir, node)}
		}
	}
	c, err := harness.NewClusterSubject(harness.SubjectEnv{Dir: dir, Hop: hop.Address()}, o.Cluster)
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	if err := c.Start(ctx); err != nil {
		return report, err
	}
	if o.Work.WarmUp > 0 {
		if _, err := Run(ctx, "warm-up", c, hop, o.Workload, Options{Duration: o.Work.WarmUp, Dial: o.Work.Dial}); err != nil {
			return report, err
		}
		o.Work.WarmUp = 0
	}
	b := counterSampler{c: c, dir: dir, traced: traced, allocations: !traced && !o.NoAllocations}
	before, err := b.read(ctx)
	if err != nil {
		return report, err
	}
	report.Result, err = Run(ctx, fmt.Sprintf("quorumta-%d", len(c.Nodes)), c, hop, o.Workload, o.Work)
	if err != nil {
		return report, err
	}
	after, err := b.read(ctx)
	if err != nil {
		return report, err
	}
	report.Nodes = b.nodeCosts(report.Result, o.Workload, before, after)
	if o.Idle > 0 && !traced {
		return report, measureIdle(ctx, c, o.Idle, report.Nodes)
	}
	return report, nil
}

// traceFile returns the path of a node's strace output.
func traceFile(dir, node string) string { return filepath.Join(dir, node+".strace") }

// counterSampler reads the counters that Run does not.
type counterSampler struct {
	c           *harness.ClusterSubject
	dir         string
	traced      bool
	allocations bool
}

// counterSample is one sample of the counters of all nodes.
type counterSample struct {
	pages   []measure.Metrics
	traffic measure.Traffic
	syncs   []int
}

// read samples the metrics, sync counts and network traffic of all nodes.
func (s counterSampler) read(ctx context.Context) (r counterSample, err error) {
	var addresses []string
	for _, n := range s.c.Nodes {
		var page measure.Metrics
		if s.allocations {
			page, err = readFreshMetrics(ctx, n.Metrics)
			if err != nil {
				return r, err
			}
		}
		r.pages = append(r.pages, page)
		addresses = append(addresses, n.Cluster)
		syncs := 0
		if s.traced {
			syncs, err = countSyncs(traceFile(s.dir, n.Name))
			if err != nil {
				return r, err
			}
		}
		r.syncs = append(r.syncs, syncs)
	}
	r.traffic, err = measure.ReadTraffic(ctx, addresses)
	return r, err
}

// allocationsMetric is the counter that shows whether the Go runtime metrics are fresh. They are updated only
// periodically, and every node allocates constantly.
const allocationsMetric = "go_memory_allocations_total"

// readFreshMetrics returns a node's metrics page right after its Go runtime metrics have been updated.
func readFreshMetrics(ctx context.Context, address string) (measure.Metrics, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	first, err := measure.ReadMetrics(ctx, address)
	for err == nil {
		var next measure.Metrics
		next, err = measure.ReadMetrics(ctx, address)
		if err == nil && next[allocationsMetric] != first[allocationsMetric] {
			return next, nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return nil, fmt.Errorf("%s of %s did not increase: %w", allocationsMetric, address, ctx.Err())
		}
	}
	return nil, err
}

// countSyncs counts the sync calls in strace output, where an interrupted call takes two lines.
func countSyncs(path string) (int, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, fmt.Errorf("read the trace: %w", err)
	}
	n := 0
	for line := range bytes.Lines(text) {
		if bytes.Contains(line, []byte("sync")) && !bytes.Contains(line, []byte(" resumed>")) {
			n++
		}
	}
	return n, nil
}

// nodeCosts returns each node's usage between two readings, per message.
func (s counterSampler) nodeCosts(r Result, c Workload, before, after counterSample) []NodeCost {
	messages := float64(max(1, r.Accepted))
	sent := after.traffic.Since(before.traffic)
	var out []NodeCost
	for i, p := range r.Nodes {
		n := NodeCost{Name: p.Name, CPU: p.CPU, Written: p.Written, Memory: p.Memory}
		n.Syncs = float64(after.syncs[i]-before.syncs[i]) / messages
		for _, pid := range s.c.Groups()[i].PIDs() {
			n.Sent += float64(sent[pid]) / messages / float64(c.Size)
		}
		n.Allocations = (after.pages[i][allocationsMetric] - before.pages[i][allocationsMetric]) / messages
		n.Allocated = (after.pages[i]["go_memory_allocated_bytes_total"] - before.pages[i]["go_memory_allocated_bytes_total"]) / messages
		out = append(out, n)
	}
	return out
}

// measureIdle measures the CPU usage of the idle cluster for d and stores it in nodes.
func measureIdle(ctx context.Context, c *harness.ClusterSubject, d time.Duration, nodes []NodeCost) error {
	var before []time.Duration
	for _, g := range c.Groups() {
		u, err := g.Usage()
		if err != nil {
			return err
		}
		before = append(before, u.CPU)
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
		return ctx.Err()
	}
	for i, g := range c.Groups() {
		u, err := g.Usage()
		if err != nil {
			return err
		}
		nodes[i].Idle = float64(u.CPU-before[i]) / float64(time.Millisecond) / d.Seconds()
	}
	return nil
}

// Lines returns tab-separated table rows: one per node, then the sum.
func (r CostReport) Lines() []string {
	var out []string
	for _, n := range append(r.Nodes[:len(r.Nodes):len(r.Nodes)], r.Sum) {
		out = append(out, strings.Join([]string{
			n.Name, fmt.Sprintf("%.2f", n.CPU), fmt.Sprintf("%.2f", n.Written), fmt.Sprintf("%.2f", n.Syncs),
			fmt.Sprintf("%.2f", n.Sent), fmt.Sprintf("%.0f", n.Allocations), fmt.Sprintf("%.1f", n.Allocated/1000),
			fmt.Sprintf("%.1f", n.Idle), fmt.Sprint(n.Memory / 1_000_000),
		}, "\t"))
	}
	return out
}

// CostTableHeader names the columns of Lines.
const CostTableHeader = "CPU ms\twritten/byte\tsyncs\tsent/byte\tallocations\tallocated KB\tidle ms/s\tmemory MB"
