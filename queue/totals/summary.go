package totals

import (
	"maps"
	"slices"
	"time"
)

// Query selects the totals of one month.
type Query struct {
	// Month is the start of the month, in UTC.
	Month time.Time `json:"month"`
	// Applications selects some applications, or all if it is nil.
	Applications []string `json:"applications"`
	// Since, unless it is zero, lets a shard omit the days before it, and asks for Summary.Recent.
	Since time.Time `json:"since,omitzero"`
}

// Selects reports whether the query covers an application.
func (q Query) Selects(application string) bool {
	return q.Applications == nil || slices.Contains(q.Applications, application)
}

// Sums holds a month's totals by day and by application.
type Sums struct {
	// Days begins with the first day of the month.
	Days         [31]Counts        `json:"days"`
	Applications map[string]Counts `json:"applications"`
	// Overflowed means that some mail of the selected applications may be counted under an OverflowName.
	Overflowed bool `json:"overflowed,omitempty"`
}

// Sum adds up the selected rows. They must be all the rows that one shard has counted in the month.
func (q Query) Sum(rows []Row) Sums {
	type cell struct {
		day         uint32
		application string
	}
	sums := Sums{Applications: map[string]Counts{}}
	firstDay := dayOf(q.Month)
	listed := map[cell]bool{}
	var overflows []Row
	for _, row := range rows {
		if row.Application == OtherClients || row.Application == OtherApplications {
			overflows = append(overflows, row)
		}
		if q.Selects(row.Application) {
			listed[cell{row.Day, row.Application}] = true
			sums.Days[row.Day-firstDay] = sums.Days[row.Day-firstDay].Plus(row.Counts)
			sums.Applications[row.Application] = sums.Applications[row.Application].Plus(row.Counts)
		}
	}
	sums.Overflowed = slices.ContainsFunc(overflows, func(row Row) bool {
		return q.Applications == nil || slices.ContainsFunc(q.Applications, func(name string) bool {
			return OverflowName(name) == row.Application && !listed[cell{row.Day, name}]
		})
	})
	return sums
}

// ShardSummary is one shard's answer to a Query.
type ShardSummary struct {
	Origin uint64 `json:"origin"`
	Own    Sums   `json:"own"`
	// Copies holds the totals of retiring and deleted shards, by origin.
	Copies map[uint64]Sums `json:"copies,omitempty"`
	Gaps   []Gap           `json:"gaps,omitempty"`
	Series []Series        `json:"series,omitempty"`
}

// Summary is the cluster's answer to a Query.
type Summary struct {
	Sums
	Volumes Volumes
	Gaps    []Gap
	// Recent holds each application's number of measured messages from the minute of Query.Since on.
	Recent map[string]int64
	// Stale lists the shards for which a replica other than the leader answered, and Unreachable those for which
	// none did.
	Stale, Unreachable []uint16
}

// Combine adds up the answers of shards. It uses a copy only if its origin is not among them.
func Combine(shards []ShardSummary) (Sums, []Gap) {
	var gaps []Gap
	byOrigin := map[uint64]Sums{}
	for i := range shards {
		maps.Copy(byOrigin, shards[i].Copies)
		gaps = append(gaps, shards[i].Gaps...)
	}
	for i := range shards {
		byOrigin[shards[i].Origin] = shards[i].Own
	}
	total := Sums{Applications: map[string]Counts{}}
	for _, sums := range byOrigin {
		for day, counts := range sums.Days {
			total.Days[day] = total.Days[day].Plus(counts)
		}
		for name, counts := range sums.Applications {
			total.Applications[name] = total.Applications[name].Plus(counts)
		}
		total.Overflowed = total.Overflowed || sums.Overflowed
	}
	return total, gaps
}
