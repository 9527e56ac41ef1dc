// Package totals defines the daily totals of each application, from which the monthly report is made. It is pure.
//
// A shard updates its totals while it applies its log, so they are replicated, backed up and restored with its mail.
// A message and all of its outcomes count toward the day, in UTC, on which it was accepted. Days are numbered from
// 1970-01-01.
package totals

import (
	"strings"
	"time"
)

// Replicas apply these limits and names, so changing one needs a new format version.
const (
	// RetainedMonths is the number of months that are retained in addition to the current one.
	RetainedMonths = 13
	// MaxNames is the number of clients, and of other applications, that get their own row per shard and day.
	MaxNames = 1000
	// MaxNameBytes is the length of the longest name that gets its own row.
	MaxNameBytes = 320
	// OtherClients and OtherApplications count the mail beyond these limits. No application can have such a name.
	OtherClients      = "other:clients"
	OtherApplications = "other:applications"
)

// OverflowName returns the name under which an application is counted if it gets no row of its own. Clients have a
// separate limit, so that unauthenticated ones cannot displace an application that has a name or a login.
func OverflowName(application string) string {
	if strings.HasPrefix(application, "client:") {
		return OtherClients
	}
	return OtherApplications
}

// Counts holds totals, or a change to them. All but Messages count recipients.
type Counts struct {
	Messages int64 `json:"messages"`
	// Accepted counts an alias as the recipients that it expands to.
	Accepted  int64 `json:"accepted"`
	Delivered int64 `json:"delivered"`
	Failed    int64 `json:"failed"`
	Removed   int64 `json:"removed"`
	// Dropped and Sandboxed are counted from format version 15. Before it, such mail was removed or delivered.
	Dropped   int64 `json:"dropped"`
	Sandboxed int64 `json:"sandboxed"`
	// Each of these includes the faster deliveries.
	Within10s int64 `json:"within_10s"`
	Within1m  int64 `json:"within_1m"`
	Within1h  int64 `json:"within_1h"`
}

// Plus returns the sum of c and other.
func (c Counts) Plus(other Counts) Counts {
	c.Messages += other.Messages
	c.Accepted += other.Accepted
	c.Delivered += other.Delivered
	c.Failed += other.Failed
	c.Removed += other.Removed
	c.Dropped += other.Dropped
	c.Sandboxed += other.Sandboxed
	c.Within10s += other.Within10s
	c.Within1m += other.Within1m
	c.Within1h += other.Within1h
	return c
}

// WithLatency returns c with all of its deliveries counted as having taken the given time.
func (c Counts) WithLatency(latency time.Duration) Counts {
	if latency <= 10*time.Second {
		c.Within10s = c.Delivered
	}
	if latency <= time.Minute {
		c.Within1m = c.Delivered
	}
	if latency <= time.Hour {
		c.Within1h = c.Delivered
	}
	return c
}

// Row holds the totals of one application on one day.
type Row struct {
	Day         uint32
	Application string
	Counts
	// Bytes and Minutes describe the messages that were accepted with format version 14 or later.
	Bytes   int64
	Minutes Minutes
}

// dayOf returns the number of the day that contains t.
func dayOf(t time.Time) uint32 { return uint32(t.Unix() / (24 * 60 * 60)) }

// MonthOf returns the start of the month that contains t, in UTC.
func MonthOf(t time.Time) time.Time {
	year, month, _ := t.UTC().Date()
	return time.Date(year, month, 1, 0, 0, 0, 0, time.UTC)
}

// OldestMonth returns the start of the oldest month that is retained at now.
func OldestMonth(now time.Time) time.Time { return MonthOf(now).AddDate(0, -RetainedMonths, 0) }

// Progress describes the changes to a shard's own totals.
type Progress struct {
	// FirstChangeAt is the time of the first change, and Version the number of changes.
	FirstChangeAt time.Time
	Version       uint64
	// ArchivedVersion is the Version of which another shard has a complete copy.
	ArchivedVersion uint64
}

// Origin identifies the totals of a shard. Its ID is not enough, because a restored cluster can reuse that of a
// deleted shard.
func (p Progress) Origin(shard uint16) uint64 {
	return uint64(max(p.FirstChangeAt.UnixMilli(), 0))<<16 | uint64(shard)
}
