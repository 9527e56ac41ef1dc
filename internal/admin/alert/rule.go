package alert

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Rule defines an alert.
type Rule struct {
	// Name identifies the alert in Prometheus and in the log.
	Name string
	// Urgent marks a critical alert. All others are warnings.
	Urgent bool
	// Common marks an alert about the whole cluster, which is shown once instead of per node.
	Common bool
	When   Condition
	// For is how long the condition must hold before the alert fires.
	For time.Duration
	// What is the summary and Do the suggested action. Placeholders such as {shard} in What
	// are replaced with the metric's labels.
	What, Do string
	// Counted selects the series whose sum replaces {count} in Do.
	Counted Counted
	// See is the anchor of the relevant section in docs/troubleshooting.md.
	See string
}

// advice is Do with its number.
func (r Rule) advice(count uint64) string {
	return filled(r.Do, func(string) string { return strconv.FormatUint(count, 10) })
}

// Counted are the series of a metric, of one node, that are added up.
type Counted struct {
	Metric string
	Where  []Match
}

// Condition is about one metric.
type Condition struct {
	// Metric is its name at /metrics, Where narrows it down.
	Metric string
	Where  []Match
	// Of divides it by another: a share, or a multiple.
	Of string
	Is Test
	// Limit is what it is compared with.
	Limit float64
	// Best are labels by which the best of all nodes counts, where Prometheus knows them all.
	Best string
}

// Match is a label that is one of some values, or, with Not, none of them.
type Match struct {
	Label  string
	Values []string
	Not    bool
}

// Test is how a metric is compared.
type Test uint8

// The tests. Grew is for counters: any step in ten minutes counts, the first one too.
// Share is for two counters: how much of what Of counts, in five minutes.
const (
	Above Test = iota
	Below
	Beyond // its distance from 0 is above
	Grew
	Share
)

// window is how long the step of a counter is an alarm, shareWindow for how long a share is
// measured.
const (
	window      = 10 * time.Minute
	shareWindow = 5 * time.Minute
)

// Query is the condition in Prometheus's language.
func (c Condition) Query() string {
	m := c.Metric + selector(c.Where)
	if c.Best != "" {
		m = fmt.Sprintf("max by (job, %s) (%s)", c.Best, m)
	}
	switch c.Is {
	case Below:
		return fmt.Sprintf("%s%s < %g", m, c.divided(), c.Limit)
	case Beyond:
		return fmt.Sprintf("abs(%s) > %g", m, c.Limit)
	case Grew:
		// A counter that appears with its first event grows by nothing.
		return fmt.Sprintf("increase(%[1]s[10m]) > 0 or (%[1]s > 0 unless %[1]s offset 10m)", m)
	case Share:
		return fmt.Sprintf("sum by (job, instance) (rate(%s[5m])) / sum by (job, instance) (rate(%s[5m])) > %g", m, c.Of, c.Limit)
	}
	return fmt.Sprintf("%s%s > %g", m, c.divided(), c.Limit)
}

// Words is the condition in short, for people.
func (c Condition) Words() string {
	limit := strconv.FormatFloat(c.Limit, 'f', -1, 64)
	m := "`" + c.Metric + selector(c.Where) + "`"
	if c.Of != "" {
		m += " / `" + c.Of + "`"
	}
	switch c.Is {
	case Below:
		return m + " < " + limit
	case Beyond:
		return m + " > " + limit + " or < -" + limit
	case Grew:
		return "any increase of " + m
	}
	return m + " > " + limit
}

func (c Condition) divided() string {
	if c.Of == "" {
		return ""
	}
	return " / " + c.Of
}

func selector(where []Match) string {
	if len(where) == 0 {
		return ""
	}
	var all []string
	for _, m := range where {
		is := "="
		switch {
		case m.Not && len(m.Values) > 1:
			is = "!~"
		case m.Not:
			is = "!="
		case len(m.Values) > 1:
			is = "=~"
		}
		all = append(all, fmt.Sprintf("%s%s%q", m.Label, is, strings.Join(m.Values, "|")))
	}
	return "{" + strings.Join(all, ", ") + "}"
}

// filled is a sentence with the values of its labels.
func filled(text string, label func(name string) string) string {
	var b strings.Builder
	for {
		before, rest, ok := strings.Cut(text, "{")
		b.WriteString(before)
		if !ok {
			return b.String()
		}
		name, after, _ := strings.Cut(rest, "}")
		b.WriteString(label(name))
		text = after
	}
}
