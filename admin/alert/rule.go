package alert

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"quorumta/admin/api"
)

// Rule defines an alert.
type Rule struct {
	// Name identifies the alert in Prometheus and in the log.
	Name string
	// Critical marks a critical alert, and Notice a rule that notifies nobody. All others are warnings.
	Critical, Notice bool
	// CountsProblems marks a rule whose metric counts separate problems, so that an increase is announced again.
	CountsProblems bool
	// FollowsFrom optionally names other alerts. While the same node has one of them, this one is only a notice.
	FollowsFrom []string
	// ClusterWide marks an alert about the whole cluster, which is shown once instead of per node.
	ClusterWide bool
	// Shared marks an alert that is one problem, whichever nodes report it.
	Shared bool
	// PerApplication marks a Derived alert whose subject is an application. That application's contacts get it too.
	PerApplication bool
	// Derived marks an alert that is derived from the reports of all nodes. Only Prometheus evaluates its When.
	Derived bool
	When    Condition
	// For is how long the condition must hold before the alert fires.
	For time.Duration
	// NotifyAfter is how long the alert is only listed, because the operator who caused it is probably still at work.
	NotifyAfter time.Duration
	// SideEffect marks an alert that outages cause, and that gets no notification of its own during one.
	SideEffect bool
	// Summary is the summary and Action the suggested action. Placeholders such as {shard}
	// are replaced with the metric's labels.
	Summary, Action string
	// DocAnchor is the anchor of the relevant section in docs/troubleshooting.md.
	DocAnchor string
	// Repair, if not nil, recognizes the end of an event that When goes on reporting.
	Repair *Repair
}

// Repair is the evidence that turns an alert into a notice.
type Repair struct {
	When Condition
	// On optionally names a label that must have the same value as in the alert's series.
	On string
	// Summary replaces the rule's.
	Summary string
}

// problemMetric is the metric that exports the list of problems.
const problemMetric = "quorumta_problem_seconds"

// alertListedCondition returns the condition that the list of problems contains the named alert.
func alertListedCondition(name, maxBy string) Condition {
	where := []Match{{Label: "alert", Values: []string{name}}, {Label: "severity", Values: []string{"notice"}, Not: true}}
	return Condition{Metric: problemMetric, Where: where, Comparison: Above, MaxBy: maxBy}
}

// noticeListedCondition returns the condition that the list of problems contains the named notice.
func noticeListedCondition(name, maxBy string) Condition {
	return Condition{Metric: problemMetric, Where: []Match{{Label: "alert", Values: []string{name}}}, Comparison: Above, MaxBy: maxBy}
}

// Severity returns Critical, Warning or Notice.
func (r Rule) Severity() string { return Severity(api.Alert{Critical: r.Critical, Notice: r.Notice}) }

// IsNoticeRule reports whether the named rule exists and notifies nobody.
func IsNoticeRule(name string) bool { return ruleNamed(name).Notice }

// Query returns the rule's PromQL expression.
func (r Rule) Query() string {
	if r.Repair == nil || r.Notice {
		return r.When.Query()
	}
	return fmt.Sprintf("(%s) unless on (job, instance) (%s{alert=%q} unless on (job, instance) %s)",
		r.When.Query(), problemMetric, r.Name, alertListedCondition(r.Name, "").Query())
}

// ruleNamed returns the rule with the given name, or the zero Rule.
func ruleNamed(name string) Rule {
	for _, rules := range [][]Rule{Rules, SecondaryRules} {
		for i := range rules {
			if rules[i].Name == name {
				return rules[i]
			}
		}
	}
	return Rule{}
}

// Condition is a test on one metric.
type Condition struct {
	// Metric is the name at /metrics, and Where filters its series by label.
	Metric string
	Where  []Match
	// Divisor optionally names a metric to divide by. Except for Ratio, series with the same labels are divided.
	Divisor    string
	Comparison Comparison
	// Limit is the threshold.
	Limit float64
	// MaxBy lists the labels by which the Prometheus query takes the maximum across nodes.
	MaxBy string
}

// Match requires a label to have one of the values or, with Not, none of them.
type Match struct {
	Label  string
	Values []string
	Not    bool
}

// Comparison is the kind of comparison in a Condition.
type Comparison uint8

// The comparisons. Increased matches any increase of a counter within ten minutes, including its first. Ratio
// compares the increase of a counter with that of Divisor over five minutes.
const (
	Above Comparison = iota
	Below
	AbsAbove // the absolute value is above the limit
	Increased
	Ratio
)

// increaseWindow is the period of Increased, and ratioWindow that of Ratio.
const (
	increaseWindow = 10 * time.Minute
	ratioWindow    = 5 * time.Minute
)

// Query returns the condition as a PromQL expression.
func (c Condition) Query() string {
	m := c.Metric + promQLSelector(c.Where)
	if c.MaxBy != "" {
		m = fmt.Sprintf("max by (job, %s) (%s)", c.MaxBy, m)
	}
	switch c.Comparison {
	case Below:
		return fmt.Sprintf("%s%s < %g", m, c.divisor(), c.Limit)
	case AbsAbove:
		return fmt.Sprintf("abs(%s) > %g", m, c.Limit)
	case Increased:
		// increase() misses a counter that first appears with a nonzero value.
		return fmt.Sprintf("increase(%[1]s[10m]) > 0 or (%[1]s > 0 unless %[1]s offset 10m)", m)
	case Ratio:
		return fmt.Sprintf("sum by (job, instance) (rate(%s[5m])) / sum by (job, instance) (rate(%s[5m])) > %g", m, c.Divisor, c.Limit)
	}
	return fmt.Sprintf("%s%s > %g", m, c.divisor(), c.Limit)
}

// Describe returns a short, readable form of the condition in Markdown.
func (c Condition) Describe() string {
	limit := strconv.FormatFloat(c.Limit, 'f', -1, 64)
	m := "`" + c.Metric + promQLSelector(c.Where) + "`"
	if c.Divisor != "" {
		m += " / `" + c.Divisor + "`"
	}
	switch c.Comparison {
	case Below:
		return m + " < " + limit
	case AbsAbove:
		return m + " > " + limit + " or < -" + limit
	case Increased:
		return "any increase of " + m
	}
	return m + " > " + limit
}

// divisor returns the PromQL suffix that divides by c.Of, or "" if there is none.
func (c Condition) divisor() string {
	if c.Divisor == "" {
		return ""
	}
	return " / " + c.Divisor
}

// promQLSelector formats label matches as a PromQL selector.
func promQLSelector(matchers []Match) string {
	if len(matchers) == 0 {
		return ""
	}
	var all []string
	for _, m := range matchers {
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
