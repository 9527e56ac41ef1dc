package tlsrpt

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// Limits on the size of a Tally.
const (
	maxDomains  = 20_000 // per day
	maxPolicies = 16     // per domain
	maxFailures = 64     // distinct failures per policy
)

// Day is a day in UTC: days since 1970-01-01.
type Day int64

// DayOf returns the UTC day that contains t.
func DayOf(t time.Time) Day { return Day(t.Unix() / 86400) }

// Start returns the start of the day.
func (d Day) Start() time.Time { return time.Unix(int64(d)*86400, 0).UTC() }

// End returns the last second of the day.
func (d Day) End() time.Time { return d.Start().Add(24*time.Hour - time.Second) }

// Counts holds the session counts of one domain, by policy.
type Counts []PolicyCounts

// Tally counts sessions by day and domain. It is safe for concurrent use.
type Tally struct {
	mu   sync.Mutex
	days map[Day]map[string]Counts
	// changed marks the domains whose counts have grown since the last call to Changed.
	changed map[Day]map[string]bool
}

// NewTally returns an empty Tally.
func NewTally() *Tally {
	return &Tally{days: map[Day]map[string]Counts{}, changed: map[Day]map[string]bool{}}
}

// Count adds a session to the day of now. Domains, policies and failure details beyond the limits are dropped.
func (t *Tally) Count(now time.Time, s Session) {
	one := PolicyCounts{Policy: s.Policy}
	if s.Failed == nil {
		one.Summary.Successful = 1
	} else {
		one.Summary.Failed = 1
		one.Failures = []FailureCount{{Failure: *s.Failed, Sessions: 1}}
	}
	day := DayOf(now)
	domain := strings.ToLower(s.Domain)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.days[day] == nil {
		t.days[day] = map[string]Counts{}
		t.changed[day] = map[string]bool{}
	}
	counts, ok := t.days[day][domain]
	if !ok && len(t.days[day]) >= maxDomains {
		return
	}
	t.days[day][domain] = counts.merge(one)
	t.changed[day][domain] = true
}

// Changed returns, by day and domain, the totals that have changed since the previous call.
func (t *Tally) Changed() map[Day]map[string]Counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := map[Day]map[string]Counts{}
	for day, domains := range t.changed {
		for domain := range domains {
			if out[day] == nil {
				out[day] = map[string]Counts{}
			}
			out[day][domain] = t.days[day][domain].clone()
		}
		clear(domains)
	}
	return out
}

// Take returns the counts of day by domain, and removes that day and all earlier ones.
func (t *Tally) Take(day Day) map[string]Counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	counts := t.days[day]
	for d := range t.days {
		if d <= day {
			delete(t.days, d)
			delete(t.changed, d)
		}
	}
	return counts
}

// Add returns the sum of c and other without modifying either.
func (c Counts) Add(other Counts) Counts {
	sum := c.clone()
	for _, p := range other {
		sum = sum.merge(p)
	}
	return sum
}

// clone returns a copy of c whose counters can be modified independently.
func (c Counts) clone() Counts {
	out := slices.Clone(c)
	for i := range out {
		out[i].Failures = slices.Clone(out[i].Failures)
	}
	return out
}

// merge adds p to c in place and returns the updated slice.
func (c Counts) merge(p PolicyCounts) Counts {
	i := slices.IndexFunc(c, func(have PolicyCounts) bool { return have.Policy.equal(p.Policy) })
	if i < 0 {
		if len(c) >= maxPolicies {
			return c
		}
		c = append(c, PolicyCounts{Policy: p.Policy})
		i = len(c) - 1
	}
	have := &c[i]
	have.Summary.Successful += p.Summary.Successful
	have.Summary.Failed += p.Summary.Failed
	for _, f := range p.Failures {
		j := slices.IndexFunc(have.Failures, func(x FailureCount) bool { return x.Failure == f.Failure })
		switch {
		case j >= 0:
			have.Failures[j].Sessions += f.Sessions
		case len(have.Failures) < maxFailures:
			have.Failures = append(have.Failures, f)
		}
	}
	return c
}

func (p Policy) equal(o Policy) bool {
	return p.Type == o.Type && p.Domain == o.Domain && slices.Equal(p.Strings, o.Strings) && slices.Equal(p.MX, o.MX)
}
