package stats

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"
)

// Span is a period that ends now, divided into steps of a minute or an hour. The last step is incomplete.
type Span struct {
	Steps int
	Step  time.Duration
}

// ParseSpan returns the span named "hour", "day" or "week".
func ParseSpan(name string) (Span, bool) {
	s, ok := map[string]Span{"hour": {60, time.Minute}, "day": {24, time.Hour}, "week": {7 * 24, time.Hour}}[name]
	return s, ok
}

// Start returns the time at which the span starts if it ends at now.
func (s Span) Start(now time.Time) time.Time {
	return now.Truncate(s.Step).Add(-time.Duration(s.Steps-1) * s.Step)
}

// firstMinute returns Start as a Unix minute.
func (s Span) firstMinute(now time.Time) int64 { return minuteOf(s.Start(now)) }

// stepMinutes returns the length of a step in minutes.
func (s Span) stepMinutes() int64 { return int64(s.Step / time.Minute) }

// Series holds the counts of one name, one row per step.
type Series struct {
	// Since is the start of the first step, and AsOf the time of the query.
	Since, AsOf time.Time
	Rows        []Row
	// Partial means that there were too many names to keep them all, so counts may be too low.
	Partial bool
}

// Series returns the counts of one name for each step of a span.
func (c *Collector) Series(ctx context.Context, n Name, span Span) (Series, error) {
	return c.Sum(ctx, []Name{n}, span)
}

// Sum is like Series for the sum of several names, which must not count the same mail.
func (c *Collector) Sum(ctx context.Context, names []Name, span Span) (Series, error) {
	now := c.o.Now()
	if err := c.refresh(ctx); err != nil {
		return Series{}, err
	}
	first := span.firstMinute(now)
	out := Series{Since: time.Unix(60*first, 0), AsOf: now, Rows: make([]Row, span.Steps)}
	wanted := func(kind Kind, text []byte) bool {
		return kind == All || slices.ContainsFunc(names, func(n Name) bool { return kind == n.Kind && string(text) == n.Text })
	}
	c.eachStep(first, span, wanted, func(i int, s *bucket) {
		sum := &out.Rows[i]
		for _, n := range names {
			if r := s.rows[n.Kind][n.Text]; r != nil {
				// Row.Add keeps the maximum queue length, but the queues of different names add up.
				queued := sum[Queue] + r[Queue]
				sum.Add(r)
				sum[Queue] = queued
			}
			out.Partial = out.Partial || s.partial&(1<<n.Kind) != 0
		}
		sum[Sampled] = s.row(Name{})[Sampled]
	})
	settleRetractions(out.Rows)
	return out, nil
}

// settleRetractions subtracts each negative count from the steps before it, in which the retracted mail was counted.
func settleRetractions(steps []Row) {
	for i := len(steps) - 1; i >= 0; i-- {
		for column, n := range steps[i] {
			if n < 0 && i > 0 {
				steps[i-1][column] += n
			}
		}
		steps[i].dropRetractions()
	}
}

// Totals holds the sums over a span for each name of one kind.
type Totals struct {
	Since, AsOf time.Time
	// Current covers the span. Previous covers the preceding span, and is nil if that is not retained.
	Current, Previous map[string]*Row
	Partial           bool
}

// Totals sums the counts over a span for each name of a kind. If the retention period covers it, it also sums the
// preceding span of the same length.
func (c *Collector) Totals(ctx context.Context, kind Kind, span Span) (Totals, error) {
	now := c.o.Now()
	if err := c.refresh(ctx); err != nil {
		return Totals{}, err
	}
	addStep := func(sum, step *Row) { // the result equals the sum of a Series
		sum.Add(step)
		sum.dropRetractions()
	}
	sum := func(first int64) (all bucket) {
		c.eachStep(first, span, func(other Kind, _ []byte) bool { return other == kind }, func(_ int, s *bucket) { all.add(s, addStep) })
		return all
	}
	first := span.firstMinute(now)
	current := sum(first)
	out := Totals{Since: time.Unix(60*first, 0), AsOf: now, Current: current.rows[kind], Partial: current.partial&(1<<kind) != 0}
	if length := int64(span.Steps) * span.stepMinutes(); 2*length <= hourBucketRetentionMinutes {
		before := sum(first - length)
		out.Previous = before.rows[kind]
		if out.Previous == nil {
			out.Previous = map[string]*Row{}
		}
	}
	return out, nil
}

// eachStep calls f with the wanted rows of each step of a span that starts at minute first. It may skip steps
// that have no data.
func (c *Collector) eachStep(first int64, span Span, wanted func(Kind, []byte) bool, f func(step int, s *bucket)) {
	if span.Step == time.Minute {
		c.eachMinute(first, span.Steps, wanted, f)
		return
	}
	c.sumHours(math.MaxInt64)
	for i := range span.Steps {
		if s := c.store.read(makeID(sourceHour, first+60*int64(i)), wanted); s != nil {
			f(i, s)
		}
	}
}

// carryMinutes is how long a queue length remains valid if no newer one was recorded.
const carryMinutes = 2

// eachMinute calls f for up to count minutes starting at first, with the sum of the buckets of all sources.
func (c *Collector) eachMinute(first int64, count int, wanted func(Kind, []byte) bool, f func(step int, s *bucket)) {
	ids := map[int64][]bucketID{}
	for id := range c.store.weights(first - carryMinutes) {
		if source, minute := id.parts(); source != sourceHour {
			ids[minute] = append(ids[minute], id)
		}
	}
	type sample struct {
		*bucket
		minute int64
	}
	queues := map[string]sample{}
	end := min(first+int64(count), minuteOf(c.o.Now())+1)
	for minute := first - carryMinutes; minute < end; minute++ {
		var sum bucket
		for _, id := range ids[minute] {
			s := c.store.read(id, wanted)
			if s == nil {
				continue
			}
			if strings.HasPrefix(string(id), sourceQueue) {
				source, _ := id.parts()
				queues[source] = sample{s, minute}
				sum.weight++
			} else {
				sum.add(s, (*Row).Add)
				sum.weight += s.weight
			}
		}
		for _, s := range queues {
			if minute-s.minute <= carryMinutes {
				sum.add(s.bucket, func(to, more *Row) {
					to[Queue] += more[Queue]
					to[Sampled] = more[Sampled]
				})
			}
		}
		if minute >= first {
			f(int(minute-first), &sum)
		}
	}
}

// sumHours recomputes the hourly buckets that start before the given minute and contain a changed minute.
func (c *Collector) sumHours(before int64) {
	c.sumMu.Lock()
	defer c.sumMu.Unlock()
	for _, hour := range c.store.takeStaleHours(before) {
		var sum bucket
		c.eachMinute(hour, 60, allRows, func(_ int, s *bucket) {
			sum.add(s, (*Row).Add)
			sum.weight += s.weight
		})
		c.store.put(makeID(sourceHour, hour), encodedBucket{sum.weight, sum.encode(maxNamesPerHour)})
	}
}
