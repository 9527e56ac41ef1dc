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

// advice returns Do with its placeholder replaced by count.
func (r Rule) advice(count uint64) string {
	return fillPlaceholders(r.Do, func(string) string { return strconv.FormatUint(count, 10) })
}

// Counted selects the series of a node's metric that are summed.
type Counted struct {
	Metric string
	Where  []Match
}

// Condition is a test on one metric.
type Condition struct {
	// Metric is the name at /metrics, and Where filters its series by label.
	Metric string
	Where  []Match
	// Of optionally names a metric to divide by.
	Of string
	Is Test
	// Limit is the threshold.
	Limit float64
	// Best lists the labels by which the Prometheus query takes the maximum across nodes.
	Best string
}

// Match requires a label to have one of the values or, with Not, none of them.
type Match struct {
	Label  string
	Values []string
	Not    bool
}

// Test is the kind of comparison in a Condition.
type Test uint8

// The comparisons. Grew matches any increase of a counter within ten minutes, including its first. Share
// compares the increase of a counter with that of Of over five minutes.
const (
	Above Test = iota
	Below
	Beyond // the absolute value is above the limit
	Grew
	Share
)

// window is the period of Grew, and shareWindow that of Share.
const (
	window      = 10 * time.Minute
	shareWindow = 5 * time.Minute
)

// Query returns the condition as a PromQL expression.
func (c Condition) Query() string {
	m := c.Metric + selector(c.Where)
	if c.Best != "" {
		m = fmt.Sprintf("max by (job, %s) (%s)", c.Best, m)
	}
	switch c.Is {
	case Below:
		return fmt.Sprintf("%s%s < %g", m, c.divisor(), c.Limit)
	case Beyond:
		return fmt.Sprintf("abs(%s) > %g", m, c.Limit)
	case Grew:
		// increase() misses a counter that first appears with a nonzero value.
		return fmt.Sprintf("increase(%[1]s[10m]) > 0 or (%[1]s > 0 unless %[1]s offset 10m)", m)
	case Share:
		return fmt.Sprintf("sum by (job, instance) (rate(%s[5m])) / sum by (job, instance) (rate(%s[5m])) > %g", m, c.Of, c.Limit)
	}
	return fmt.Sprintf("%s%s > %g", m, c.divisor(), c.Limit)
}

// Words returns a short, readable form of the condition in Markdown.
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

// divisor returns the PromQL suffix that divides by c.Of, or "" if there is none.
func (c Condition) divisor() string {
	if c.Of == "" {
		return ""
	}
	return " / " + c.Of
}

// selector formats label matches as a PromQL selector.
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

// fillPlaceholders replaces each {name} in text with label(name).
func fillPlaceholders(text string, label func(name string) string) string {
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
