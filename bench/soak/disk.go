package soak

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/internal/timeutil"
)

// The terms of the bound in docs/retention.md, "Disk usage".
const (
	megabyte       = 1_000_000
	defaultLogKeep = 1000 * megabyte
	fixedBytes     = 400 * megabyte
	// historyBytes is the history of one message with one recipient, search index included.
	historyBytes = 1000
	// reclaimTime is how long space may take to come back.
	reclaimTime = time.Minute
	// baselineSlack covers the MANIFEST files and the WAL of a node that has been used.
	baselineSlack = 20 * megabyte
)

// idleShare is the largest share of the busiest shard's log entries that an idle shard has.
// Elections and replica comparisons add entries even without mail.
const idleShare = 0.05

// DiskReport is the verdict on disk usage. Sizes are in bytes, of the largest data directory.
type DiskReport struct {
	// Baseline was measured before the load, and Final after the queue had drained.
	Baseline int64 `json:"baseline"`
	Final    int64 `json:"final"`
	// FinalLimit is Baseline plus the history of the run. Reclaimed is the time, in seconds,
	// that usage took to fall below it.
	FinalLimit int64   `json:"final_limit"`
	Reclaimed  float64 `json:"reclaimed_s"`
	// Closest is the sample that came closest to its Bound, or exceeded it the most.
	Closest ResourceSample `json:"closest"`
	Bound   int64          `json:"bound"`
	// Entries is the length of each shard's log. NoIdleShard is set if the run needed an idle
	// shard and had none.
	Entries     []uint64 `json:"entries"`
	NoIdleShard bool     `json:"no_idle_shard,omitempty"`
}

// OK reports whether usage stayed within the bound and returned to its baseline.
func (d DiskReport) OK() bool {
	return d.Closest.Disk <= d.Bound && d.Final <= d.FinalLimit && !d.NoIdleShard
}

// print writes the disk usage results.
func (d DiskReport) print(w io.Writer) {
	fmt.Fprintf(w, "disk: closest to the bound was %s with %d of %d MB; baseline %d MB; %d MB (limit %d) %.0f s after the queue drained; log entries per shard: %v\n",
		d.Closest.Node, d.Closest.Disk/megabyte, d.Bound/megabyte, d.Baseline/megabyte, d.Final/megabyte, d.FinalLimit/megabyte, d.Reclaimed, d.Entries)
	if d.NoIdleShard {
		fmt.Fprintln(w, "no shard stayed idle: run for longer, or with --every 0 so that leaders stay in place")
	}
}

// editConfig applies LogKeep to a node's configuration, and makes it retry deferred mail before the run ends.
func (o Options) editConfig(_ string, config []byte) []byte {
	config = bytes.Replace(config, []byte("F 2h 15m"), []byte("F 2h 5s"), 1)
	if o.LogKeep == 0 {
		return config
	}
	return harness.WithLogKeep(config, fmt.Sprintf("%dMB", o.LogKeep/megabyte))
}

// seedIdleShard sends the last node one message that is large enough for a bulk file.
func seedIdleShard(ctx context.Context, t *harness.Trial) error {
	last := t.Cluster.Nodes[len(t.Cluster.Nodes)-1]
	r, err := t.Load(ctx, load.Options{Targets: []string{last.SMTP}, Sessions: 1, Count: 1, Size: 100_000})
	if err == nil && r.Acknowledged != 1 {
		err = errors.New("the idle shard did not accept its message")
	}
	return err
}

// judgeDisk compares the samples with the bound, and waits for usage to return to its
// baseline. The queue must be empty.
func (r *Report) judgeDisk(ctx context.Context, o Options, t *harness.Trial) error {
	d := &r.Disk
	drained := time.Now()
	d.FinalLimit = d.Baseline + 2*r.Acknowledged*historyBytes + baselineSlack
	for {
		d.Final = largestData(t.Cluster.Nodes)
		d.Reclaimed = time.Since(drained).Seconds()
		if d.Final <= d.FinalLimit || time.Since(drained) > reclaimTime {
			break
		}
		if err := timeutil.SleepErr(ctx, time.Second); err != nil {
			return err
		}
	}
	var status harness.ClusterStatus
	if err := t.Cluster.Query(ctx, &status, "cluster", "status"); err != nil {
		return fmt.Errorf("query the cluster status: %w", err)
	}
	for _, shard := range status.Shards {
		d.Entries = append(d.Entries, shard.Commit)
	}
	d.NoIdleShard = o.IdleShard && float64(slices.Min(d.Entries)) > idleShare*float64(slices.Max(d.Entries))
	r.findClosest(cmp.Or(o.LogKeep, defaultLogKeep), len(status.Shards))
	return nil
}

// findClosest sets Disk.Closest and Disk.Bound.
func (r *Report) findClosest(logKeep int64, shards int) {
	for i, s := range r.Samples {
		if bound := r.bound(s.At, logKeep, shards); i == 0 || s.Disk-bound > r.Disk.Closest.Disk-r.Disk.Bound {
			r.Disk.Closest = s
			r.Disk.Bound = bound
		}
	}
}

// bound returns the documented bound on a node's disk usage at a time of the run, in bytes. The formula is in
// docs/retention.md, "Disk usage".
func (r *Report) bound(at time.Time, logKeep int64, shards int) int64 {
	since := at.Add(-reclaimTime)
	peaks := map[string]int64{}
	for _, s := range r.Samples {
		if !s.At.Before(since) && !s.At.After(at) {
			peaks[s.Node] = max(peaks[s.Node], s.Queued)
		}
	}
	var queueBytes int64
	for _, peak := range peaks {
		queueBytes += peak
	}
	// The rate is steady, so the history grows in proportion to time.
	first := r.Samples[0].At.Add(-sampleInterval)
	last := r.Samples[len(r.Samples)-1].At
	historySize := int64(float64(r.Acknowledged*historyBytes) * at.Sub(first).Seconds() / last.Sub(first).Seconds())
	bound := 2*(queueBytes+historySize) + 3*logKeep + fixedBytes + r.Disk.Baseline // the baseline is the ballast
	// The bound is higher if a node was down during the last reclaimTime.
	if slices.ContainsFunc(r.Restarts, func(a NodeRestart) bool { return a.At.Before(at) && a.ReadyAt.After(since) }) {
		bound += 4 * logKeep * int64(shards)
	}
	return bound
}

// dataBytes returns the size of a node's data directory.
func dataBytes(n *harness.Node) int64 {
	return harness.DiskUsage(filepath.Join(filepath.Dir(n.Config), "data"))
}

// largestData returns the size of the largest data directory.
func largestData(nodes []*harness.Node) (largest int64) {
	for _, n := range nodes {
		largest = max(largest, dataBytes(n))
	}
	return largest
}
