package soak

import (
	"context"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/measure"
	"quorumta/internal/timeutil"
)

// ResourceSample is a sample of one node's resource usage.
type ResourceSample struct {
	Node string    `json:"node"`
	At   time.Time `json:"at"`
	// Memory is the resident memory and Disk the size of the data directory, in bytes.
	Memory     int64 `json:"memory"`
	Disk       int64 `json:"disk"`
	Goroutines int   `json:"goroutines"`
	// Queued is the content size of the queued messages in the shards that the node leads, in bytes.
	Queued int64 `json:"queued"`
}

// ResourceSamples holds the samples of all nodes in chronological order.
type ResourceSamples []ResourceSample

// sampleInterval is the time between samples.
const sampleInterval = 5 * time.Second

// collectSamples collects samples until ctx is done. It skips nodes that are down or unresponsive.
func collectSamples(ctx context.Context, nodes []*harness.Node) ResourceSamples {
	var all ResourceSamples
	for timeutil.SleepErr(ctx, sampleInterval) == nil {
		for _, n := range nodes {
			memory, _, err := n.Memory()
			if err != nil {
				continue
			}
			page, err := measure.ReadMetrics(ctx, n.Metrics)
			if err != nil {
				continue
			}
			all = append(all, ResourceSample{Node: n.Name, At: time.Now(), Memory: memory, Disk: dataBytes(n),
				Goroutines: int(page["go_goroutine_count"]), Queued: int64(page["quorumta_queue_content_bytes"])})
		}
	}
	return all
}

// PeakInThird returns the peak usage of any node in one third of the run, numbered from 0.
func (s ResourceSamples) PeakInThird(third int) ResourceSample {
	var peak ResourceSample
	for _, one := range s[len(s)*third/3 : len(s)*(third+1)/3] {
		peak.Memory = max(peak.Memory, one.Memory)
		peak.Disk = max(peak.Disk, one.Disk)
		peak.Goroutines = max(peak.Goroutines, one.Goroutines)
	}
	return peak
}

// maxGrowth is the factor by which usage in the last third may exceed that in the second, by which time caches
// are full.
const maxGrowth = 1.2

// HasLeveledOff reports whether memory and goroutine counts have leveled off. Disk usage is not checked, since the
// history keeps growing.
func (s ResourceSamples) HasLeveledOff() bool {
	earlier := s.PeakInThird(1)
	now := s.PeakInThird(2)
	return float64(now.Memory) <= maxGrowth*float64(earlier.Memory) && float64(now.Goroutines) <= maxGrowth*float64(earlier.Goroutines)
}
