package totals

import (
	"cmp"
	"slices"
	"time"
)

// GapCause is the reason for a Gap. The numbers are stored and must not change.
type GapCause uint8

// The causes.
const (
	// NotCounted means that the cluster's format version had no totals.
	NotCounted GapCause = 1
	// Restored means that the cluster was restored from a backup or recovered from one node.
	Restored GapCause = 2
	// ShardLost means that a recovery lacked a whole shard.
	ShardLost GapCause = 3
)

// Gap is a period whose totals may lack mail.
type Gap struct {
	Cause GapCause `json:"cause"`
	// From is zero if the gap covers all earlier time. Until is zero until a restored shard applies its first entry.
	From  time.Time `json:"from,omitzero"`
	Until time.Time `json:"until,omitzero"`
}

// MergeGaps combines the gaps of all shards, and returns those that overlap a month.
func MergeGaps(gaps []Gap, month, now time.Time) []Gap {
	gaps = slices.Clone(gaps)
	for i := range gaps {
		if gaps[i].Until.IsZero() {
			gaps[i].Until = now
		}
	}
	slices.SortFunc(gaps, func(a, b Gap) int {
		return cmp.Or(cmp.Compare(a.Cause, b.Cause), a.From.Compare(b.From), a.Until.Compare(b.Until))
	})
	// A restore is over when the first shard applies an entry, however long the others stay idle.
	gaps = slices.CompactFunc(gaps, func(a, b Gap) bool {
		return a.Cause == Restored && b.Cause == Restored && a.From.Equal(b.From)
	})
	var merged []Gap
	for _, g := range gaps {
		last := len(merged) - 1
		if g.Until.Before(month) || !g.From.Before(month.AddDate(0, 1, 0)) {
			continue
		}
		switch {
		case last < 0 || merged[last].Cause != g.Cause || merged[last].Until.Before(g.From):
			merged = append(merged, g)
		case merged[last].Until.Before(g.Until):
			merged[last].Until = g.Until
		}
	}
	return merged
}
