package stats

import (
	"context"
	"math"
	"strings"
	"time"
)

// Span is a time that ends now: so many steps of a minute or of an hour. The last step is not over.
type Span struct {
	Steps int
	Step  time.Duration
}

// SpanOf finds a span by its name: hour, day or week.
func SpanOf(name string) (Span, bool) {
	s, ok := map[string]Span{"hour": {60, time.Minute}, "day": {24, time.Hour}, "week": {7 * 24, time.Hour}}[name]
	return s, ok
}

// first is the minute at which the span begins that ends at a time.
func (s Span) first(now time.Time) int64 {
	return minuteOf(now.Truncate(s.Step).Add(-time.Duration(s.Steps-1) * s.Step))
}

func (s Span) minutes() int64 { return int64(s.Step / time.Minute) }

// Series is what was counted under a name, step by step.
type Series struct {
	// Since is when the first step begins, AsOf when the last one was read.
	Since, AsOf time.Time
	Rows        []Row
	// Partial: there were too many names to count them all, so that numbers may be too low.
	Partial bool
}

// Series reads the counts of a name.
func (k *Keeper) Series(ctx context.Context, n Name, span Span) (Series, error) {
	now := k.o.Now()
	if err := k.refresh(ctx); err != nil {
		return Series{}, err
	}
	first := span.first(now)
	out := Series{Since: time.Unix(60*first, 0), AsOf: now, Rows: make([]Row, span.Steps)}
	wanted := func(kind Kind, text []byte) bool { return kind == All || kind == n.Kind && string(text) == n.Text }
	k.steps(first, span, wanted, func(i int, s *sheet) {
		if r := s.rows[n.Kind][n.Text]; r != nil {
			out.Rows[i] = *r
		}
		out.Rows[i][Sampled] = s.row(Name{})[Sampled]
		out.Partial = out.Partial || s.partial&(1<<n.Kind) != 0
	})
	return out, nil
}

// Totals are the sums of a span by the names of one kind.
type Totals struct {
	Since, AsOf time.Time
	// Now has the span's. Before has those of the span before it; nil where that is not kept.
	Now, Before map[string]*Row
	Partial     bool
}

// Totals adds up the counts of each name of a kind.
func (k *Keeper) Totals(ctx context.Context, kind Kind, span Span) (Totals, error) {
	now := k.o.Now()
	if err := k.refresh(ctx); err != nil {
		return Totals{}, err
	}
	sum := func(first int64) (all sheet) {
		k.steps(first, span, func(other Kind, _ []byte) bool { return other == kind }, func(_ int, s *sheet) { all.add(s, (*Row).Add) })
		return all
	}
	first := span.first(now)
	present := sum(first)
	out := Totals{Since: time.Unix(60*first, 0), AsOf: now, Now: present.rows[kind], Partial: present.partial&(1<<kind) != 0}
	if length := int64(span.Steps) * span.minutes(); 2*length <= hoursKept {
		before := sum(first - length)
		if out.Before = before.rows[kind]; out.Before == nil {
			out.Before = map[string]*Row{}
		}
	}
	return out, nil
}

// steps calls f with the wanted rows of each step of a span that begins at a minute, where there are any.
func (k *Keeper) steps(first int64, span Span, wanted func(Kind, []byte) bool, f func(step int, s *sheet)) {
	if span.Step == time.Minute {
		k.minutes(first, span.Steps, wanted, f)
		return
	}
	k.addHours(math.MaxInt64)
	for i := range span.Steps {
		if s := k.store.read(idOf(sourceHour, first+60*int64(i)), wanted); s != nil {
			f(i, s)
		}
	}
}

// carried is for how many minutes the length of a queue counts where no newer one was noted.
const carried = 2

// minutes calls f for so many minutes, with the sheets of all sources added up.
func (k *Keeper) minutes(first int64, count int, wanted func(Kind, []byte) bool, f func(step int, s *sheet)) {
	ids := map[int64][]sheetID{}
	for id := range k.store.weights(first - carried) {
		if source, minute := id.parts(); source != sourceHour {
			ids[minute] = append(ids[minute], id)
		}
	}
	type sample struct {
		*sheet
		minute int64
	}
	queues := map[string]sample{}
	end := min(first+int64(count), minuteOf(k.o.Now())+1)
	for minute := first - carried; minute < end; minute++ {
		var sum sheet
		for _, id := range ids[minute] {
			switch s := k.store.read(id, wanted); {
			case s == nil:
			case strings.HasPrefix(string(id), sourceQueue):
				source, _ := id.parts()
				queues[source] = sample{s, minute}
				sum.weight++
			default:
				sum.add(s, (*Row).Add)
				sum.weight += s.weight
			}
		}
		for _, s := range queues {
			if minute-s.minute <= carried {
				sum.add(s.sheet, func(to, more *Row) { to[Queue], to[Sampled] = to[Queue]+more[Queue], more[Sampled] })
			}
		}
		if minute >= first {
			f(int(minute-first), &sum)
		}
	}
}

// addHours adds up the hours before a minute of which a minute has changed.
func (k *Keeper) addHours(before int64) {
	k.adding.Lock()
	defer k.adding.Unlock()
	for _, hour := range k.store.takeChanged(before) {
		var sum sheet
		k.minutes(hour, 60, everything, func(_ int, s *sheet) {
			sum.add(s, (*Row).Add)
			sum.weight += s.weight
		})
		k.store.put(idOf(sourceHour, hour), stored{sum.weight, sum.encode(ofHour)})
	}
}
