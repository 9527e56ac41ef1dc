package load

import (
	"math/bits"
	"time"
)

// histogram counts latencies in microseconds, with 16 buckets per power of two. Quantiles are at most about 6%
// too high.
type histogram struct {
	counts [16 * 40]int64
	total  int64
	max    time.Duration
}

// add records one latency.
func (h *histogram) add(d time.Duration) {
	us := uint64(max(d.Microseconds(), 0))
	h.counts[min(bucketIndex(us), len(h.counts)-1)]++
	h.total++
	h.max = max(h.max, d)
}

// bucketIndex returns the bucket for a latency in microseconds.
func bucketIndex(us uint64) int {
	if us < 32 {
		return int(us)
	}
	e := bits.Len64(us) - 5
	return e*16 + int(us>>e)
}

// quantile returns the q-quantile, for q between 0 and 1.
func (h *histogram) quantile(q float64) time.Duration {
	rank := int64(q * float64(h.total))
	var seen int64
	for i, n := range h.counts {
		seen += n
		if seen > rank {
			return min(upperBound(i), h.max)
		}
	}
	return h.max
}

// upperBound returns the exclusive upper bound of bucket i.
func upperBound(i int) time.Duration {
	if i < 32 {
		return time.Duration(i+1) * time.Microsecond
	}
	e := i/16 - 1
	return time.Duration(uint64(i-e*16+1)<<e) * time.Microsecond
}

// Bucket counts the latencies between the previous bucket's bound and its own.
type Bucket struct {
	// UpTo is the upper bound, in milliseconds.
	UpTo  float64 `json:"up_to_ms"`
	Count int64   `json:"count"`
}

// buckets returns the non-empty buckets in ascending order.
func (h *histogram) buckets() []Bucket {
	var out []Bucket
	for i, n := range h.counts {
		if n > 0 {
			out = append(out, Bucket{UpTo: float64(upperBound(i).Microseconds()) / 1000, Count: n})
		}
	}
	return out
}

// Latency summarizes a histogram, in milliseconds.
type Latency struct {
	P50 float64 `json:"p50_ms"`
	P95 float64 `json:"p95_ms"`
	P99 float64 `json:"p99_ms"`
	Max float64 `json:"max_ms"`
}

// latency returns the histogram's percentiles and maximum.
func (h *histogram) latency() Latency {
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
	return Latency{ms(h.quantile(0.50)), ms(h.quantile(0.95)), ms(h.quantile(0.99)), ms(h.max)}
}
