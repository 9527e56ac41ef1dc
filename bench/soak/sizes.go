package soak

import (
	"context"
	"time"

	"quorumta/bench/measure"
	"quorumta/bench/proc"
)

// Size is what a node has at a moment.
type Size struct {
	Node string    `json:"node"`
	At   time.Time `json:"at"`
	// Memory is its resident memory and Disk its data, bytes.
	Memory     int64 `json:"memory"`
	Disk       int64 `json:"disk"`
	Goroutines int   `json:"goroutines"`
	// Queued is the content of the open messages in the shards that the node leads, in bytes.
	Queued int64 `json:"queued"`
}

// Sizes are those of all nodes in the sequence of time.
type Sizes []Size

// between is how often nodes are looked at.
const between = 5 * time.Second

// sample looks at the nodes until the context ends. One that does not run, or has no
// answer, is left out.
func sample(ctx context.Context, nodes []*proc.Node) Sizes {
	var all Sizes
	for proc.Sleep(ctx, between) == nil {
		for _, n := range nodes {
			memory, _, err := n.Memory()
			if err != nil {
				continue
			}
			page, err := measure.ReadPage(ctx, n.Metrics)
			if err != nil {
				continue
			}
			all = append(all, Size{Node: n.Name, At: time.Now(), Memory: memory, Disk: dataBytes(n),
				Goroutines: int(page["go_goroutine_count"]), Queued: int64(page["quorumta_queue_content_bytes"])})
		}
	}
	return all
}

// Third is the largest that any node had in a third of the time, counted from 0.
func (s Sizes) Third(third int) Size {
	var most Size
	for _, one := range s[len(s)*third/3 : len(s)*(third+1)/3] {
		most.Memory = max(most.Memory, one.Memory)
		most.Disk = max(most.Disk, one.Disk)
		most.Goroutines = max(most.Goroutines, one.Goroutines)
	}
	return most
}

// growth is how much more than in the second third of the time a node may have in
// the last: caches have filled by then.
const growth = 1.2

// Level reports whether memory and goroutines have stopped growing. The data have
// not, for the history of what has ended is kept.
func (s Sizes) Level() bool {
	then, now := s.Third(1), s.Third(2)
	return float64(now.Memory) <= growth*float64(then.Memory) && float64(now.Goroutines) <= growth*float64(then.Goroutines)
}
