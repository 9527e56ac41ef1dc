package raftlog

import "sort"

// sizePointSpacing is the number of log bytes between size points.
const sizePointSpacing = 256 << 10

// sizeIndex estimates the bytes between two log indexes from cumulative size points, which are taken every 256 KiB
// and stored with the entries. It is not safe for concurrent use.
type sizeIndex struct {
	points []sizePoint // ascending
	// Total is the size of all entries ever appended, less those truncated from the end.
	Total uint64
}

// sizePoint records the Total size of all entries through Index.
type sizePoint struct {
	Index, Total uint64
}

// IsNextDue reports whether a new point should follow p at the given cumulative size.
func (p sizePoint) IsNextDue(total uint64) bool { return total-p.Total >= sizePointSpacing }

// Last returns the newest point, or zero if there is none.
func (s *sizeIndex) Last() sizePoint {
	if len(s.points) == 0 {
		return sizePoint{}
	}
	return s.points[len(s.points)-1]
}

// Trim discards the points outside [first, last], except for one before first, which is needed to estimate the
// total at first.
func (s *sizeIndex) Trim(first, last uint64) {
	n := sort.Search(len(s.points), func(i int) bool { return s.points[i].Index >= first })
	s.points = s.points[max(n-1, 0):]
	n = sort.Search(len(s.points), func(i int) bool { return s.points[i].Index > last })
	s.points = s.points[:n]
}

// EntriesWithin estimates how many of the newest entries in [first, last] fit in bytes. The result is at least one
// and at most all.
func (s *sizeIndex) EntriesWithin(bytes, first, last uint64) uint64 {
	all := last - first + 1
	if s.Total <= bytes {
		return all
	}
	target := s.Total - bytes // entries above this total are counted
	lower, upper := s.surroundingPoints(target, first, last)
	if lower.Total >= target {
		return all
	}
	index := upper.Index
	if upper.Total > lower.Total && upper.Index > lower.Index {
		index = lower.Index + (target-lower.Total)*(upper.Index-lower.Index)/(upper.Total-lower.Total)
	}
	return min(max(last-min(index, last), 1), all)
}

// surroundingPoints returns the points just below, and at or above, total. Before the first point it uses the
// start of the log, with an estimated total.
func (s *sizeIndex) surroundingPoints(total, first, last uint64) (lower, upper sizePoint) {
	n := sort.Search(len(s.points), func(i int) bool { return s.points[i].Total >= total })
	lower = sizePoint{Index: first - 1}
	upper = sizePoint{last, s.Total}
	if n < len(s.points) {
		upper = s.points[n]
	}
	switch {
	case n > 0:
		lower = s.points[n-1]
	case upper.Index >= first:
		lower.Total = upper.Total - min(upper.Total, sizePointSpacing)
	}
	return lower, upper
}
