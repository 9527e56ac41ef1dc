package soak

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/google/pprof/profile"

	"quorumta/bench/harness"
	"quorumta/bench/measure"
)

// profileRateBytes is the nodes' heap sampling interval. Go's default of 512 KiB would give errors of several
// megabytes.
const profileRateBytes = 64 << 10

// HeapSample describes a node whose queue is empty.
type HeapSample struct {
	// LiveBytes is the live Go heap without CacheBytes.
	LiveBytes int64 `json:"live_bytes"`
	// CacheBytes is the live Go heap that boundedAllocators have allocated.
	CacheBytes        int64 `json:"cache_bytes"`
	PeakResidentBytes int64 `json:"peak_resident_bytes"`
	// Goroutines is not judged, because it varies widely just after a batch.
	Goroutines int64 `json:"goroutines"`
}

// String implements fmt.Stringer.
func (s HeapSample) String() string {
	return fmt.Sprintf("%.1f MB live, %.1f MB of caches in the Go heap, %.0f MB resident at most, %d goroutines",
		megabytes(s.LiveBytes), megabytes(s.CacheBytes), megabytes(s.PeakResidentBytes), s.Goroutines)
}

func megabytes(bytes int64) float64 { return float64(bytes) / 1e6 }

// takeSample measures a node, and leaves its heap profile in file.
func takeSample(ctx context.Context, n *harness.Node, file string) (HeapSample, error) {
	heap, err := profileHeap(ctx, n, file)
	if err != nil {
		return HeapSample{}, err
	}
	s, err := sumHeap(heap)
	if err != nil {
		return HeapSample{}, err
	}
	page, err := measure.ReadMetrics(ctx, n.Metrics)
	if err != nil {
		return HeapSample{}, err
	}
	s.Goroutines = int64(page["go_goroutine_count"])
	_, s.PeakResidentBytes, err = n.Memory()
	return s, err
}

// profileHeap records a node's heap profile in file, and returns it.
func profileHeap(ctx context.Context, n *harness.Node, file string) (*profile.Profile, error) {
	// Each profile forces a garbage collection, and it takes two to empty a sync.Pool.
	for range 2 {
		if err := os.Remove(file); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		if _, err := n.Command(ctx, "cluster", "profile", file, "--type", "heap"); err != nil {
			return nil, err
		}
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return profile.ParseData(data)
}

// sumHeap returns a sample with the LiveBytes and CacheBytes of a heap profile.
func sumHeap(heap *profile.Profile) (HeapSample, error) {
	inUse, err := heap.SampleIndexByName("inuse_space")
	if err != nil {
		return HeapSample{}, err
	}
	var s HeapSample
	for _, stack := range heap.Sample {
		if slices.ContainsFunc(stack.Location, isBounded) {
			s.CacheBytes += stack.Value[inUse]
		} else {
			s.LiveBytes += stack.Value[inUse]
		}
	}
	if s.LiveBytes == 0 {
		return HeapSample{}, errors.New("the heap profile is empty")
	}
	return s, nil
}

// boundedAllocators are parts of the names of functions whose memory has a limit, but can reach it late in a run.
var boundedAllocators = []string{
	// Pebble's block caches and memtables are Go memory in a build without cgo.
	"/pebble/v2/internal/cache.",
	"/pebble/v2/internal/manual.",
	// A shard's open index segment grows to about 12 MB once that shard gets mail.
	"/queue/search/index.(*segmentBuilder).add",
	// A buffer pool still holds the response with the previous profile.
	"/admin/api.codec.Marshal",
}

// isBounded reports whether a stack frame belongs to one of boundedAllocators.
func isBounded(l *profile.Location) bool {
	for _, line := range l.Line {
		if slices.ContainsFunc(boundedAllocators, func(name string) bool { return strings.Contains(line.Function.Name, name) }) {
			return true
		}
	}
	return false
}
