package alert

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"

	"quorumta/admin/api"
)

const (
	// quietPeriod is how long a failure must not have recurred before a success counts as its repair.
	quietPeriod = 30 * time.Second
	// minAlertTime is how long a problem remains an alert although it was repaired at once.
	minAlertTime = time.Minute
)

// evaluator checks one node's metrics against the rules. It is not safe for concurrent use.
type evaluator struct {
	node string
	// trueSince records when each condition became true.
	trueSince map[string]time.Time
	// samples holds the recent values of counters, and increasedAt the time of their last increase.
	samples     map[string][]counterSample
	increasedAt map[string]time.Time
}

// counterSample is a counter's value at one time.
type counterSample struct {
	at    time.Time
	value float64
}

// evaluate returns the problems that the metrics show. One that is already open need not wait for its rule's delay. It
// records since when each condition has been true, for the next call.
func (e *evaluator) evaluate(families map[string]*dto.MetricFamily, open alertStarts, now time.Time) (found []api.Alert) {
	trueSince := map[string]time.Time{}
	for _, r := range slices.Concat(Rules, SecondaryRules) {
		if r.Derived {
			continue
		}
		var repairs []series
		if r.Repair != nil {
			repairs = e.matchingSeries(&r.Repair.When, families, now)
		}
		for _, s := range e.matchingSeries(&r.When, families, now) {
			key := r.Name + s.key()
			since := cmp.Or(e.trueSince[key], now)
			trueSince[key] = since
			a := e.describe(&r, s, since, now)
			if now.Sub(since) < r.For && !open.has(a.ID) {
				continue
			}
			if e.isRepaired(&r, s, repairs, now) {
				a.Summary = fillPlaceholders(r.Repair.Summary, s.label)
				a.Action = "No action is needed."
				a.Critical = false
				a.Notice = r.Notice || now.Sub(since) >= minAlertTime
			}
			found = append(found, a)
		}
	}
	e.trueSince = trueSince
	return found
}

// detailLabels are the labels that describe a problem without identifying it.
var detailLabels = []string{"reply", "reason", "result", "helper", "leader", "values", "problem"}

// describe returns the alert for a series that has matched a rule since the given time.
func (e *evaluator) describe(r *Rule, s series, since, now time.Time) api.Alert {
	var names []string
	for _, l := range s.labels {
		name := l.GetName()
		if slices.Contains(detailLabels, name) || strings.HasPrefix(name, "otel_") {
			continue
		}
		if name == "shard" {
			names = append(names, shardSubjectPrefix+l.GetValue())
		} else {
			names = append(names, l.GetValue())
		}
	}
	object := strings.Join(names, " ")
	if strings.HasSuffix(r.When.Metric, "_failing_seconds") || r.Name == nodeCannotDeliver {
		since = now.Add(-time.Duration(s.value * float64(time.Second)))
	}
	a := api.Alert{
		Name: r.Name, Critical: r.Critical, Notice: r.Notice, Since: api.Time{Time: since}, Reply: s.label("reply"),
		Summary: fillPlaceholders(r.Summary, s.label), Action: fillPlaceholders(r.Action, s.label), DocAnchor: r.DocAnchor,
	}
	if strings.Contains(r.Summary, "{reason}") {
		a.Reply = cmp.Or(a.Reply, s.label("reason"))
	}
	if r.Name == nodeNotReady { // its reason is an identifier, such as no_quorum
		a.Summary = strings.ReplaceAll(a.Summary, "_", " ")
		a.Reply = strings.ReplaceAll(a.Reply, "_", " ")
	}
	if r.CountsProblems {
		a.Revision = int(s.value)
	}
	if !r.ClusterWide {
		a.Node = e.node
	}
	scope := e.node
	if isShared(a) {
		scope = "cluster"
	}
	a.ID = strings.TrimSuffix(r.Name+"/"+scope+"/"+object, "/")
	a.Subject = cmp.Or(s.label("site"), object, scope)
	return a
}

// isRepaired reports whether one of the series in repairs shows that the event behind s is over.
func (e *evaluator) isRepaired(r *Rule, s series, repairs []series, now time.Time) bool {
	failed := e.increasedAt[r.When.Metric+s.key()]
	if now.Sub(failed) < quietPeriod {
		return false
	}
	return slices.ContainsFunc(repairs, func(x series) bool {
		c := &r.Repair.When
		later := c.Comparison != Increased || e.increasedAt[c.Metric+x.key()].After(failed)
		return later && x.label(r.Repair.On) == s.label(r.Repair.On)
	})
}

// series is one time series of a metric: its labels and current value.
type series struct {
	labels []*dto.LabelPair
	value  float64
}

// label returns the value of the named label, or "".
func (s series) label(name string) string {
	for _, l := range s.labels {
		if l.GetName() == name {
			return l.GetValue()
		}
	}
	return ""
}

// key returns a string that identifies the series by its labels.
func (s series) key() string {
	var b strings.Builder
	for _, l := range s.labels {
		b.WriteString("\x00" + l.GetName() + "=" + l.GetValue())
	}
	return b.String()
}

// matchingSeries returns the series that satisfy c.
func (e *evaluator) matchingSeries(c *Condition, families map[string]*dto.MetricFamily, now time.Time) []series {
	all := findSeries(families, c.Metric, c.Where)
	if c.Comparison == Ratio {
		part := e.recordIncrease(c.Metric+promQLSelector(c.Where), sumSeries(all), now, ratioWindow)
		whole := e.recordIncrease(c.Divisor, sumSeries(findSeries(families, c.Divisor, nil)), now, ratioWindow)
		if whole > 0 && part/whole > c.Limit {
			return []series{{value: part / whole}}
		}
		return nil
	}
	divisors := map[string]float64{}
	for _, s := range findSeries(families, c.Divisor, nil) {
		divisors[s.key()] = s.value
	}
	return slices.DeleteFunc(all, func(s series) bool {
		divisor := 1.0
		if c.Divisor != "" {
			divisor = divisors[s.key()]
			if divisor == 0 {
				return true
			}
		}
		switch v := s.value / divisor; c.Comparison {
		case Below:
			return v >= c.Limit
		case AbsAbove:
			return math.Abs(v) <= c.Limit
		case Increased:
			return e.recordIncrease(c.Metric+s.key(), v, now, increaseWindow) == 0
		default:
			return v <= c.Limit
		}
	})
}

// recordIncrease records a counter's value and returns its increase within the given period. A new counter
// starts from 0, except during the watcher's first evaluation.
func (e *evaluator) recordIncrease(key string, value float64, now time.Time, period time.Duration) float64 {
	history, known := e.samples[key]
	if !known && len(e.samples) > 0 && e.hasEvaluated(now) {
		history = []counterSample{{now.Add(-evalInterval), 0}}
	}
	if len(history) > 0 && value > history[len(history)-1].value {
		e.increasedAt[key] = now
	}
	for len(history) > 1 && now.Sub(history[1].at) >= period {
		history = history[1:]
	}
	history = append(history, counterSample{now, value})
	e.samples[key] = history
	return max(0, value-history[0].value)
}

// hasEvaluated reports whether the watcher has read a counter before now.
func (e *evaluator) hasEvaluated(now time.Time) bool {
	for _, history := range e.samples {
		if history[0].at.Before(now) {
			return true
		}
	}
	return false
}

// sumSeries returns the total value of the series.
func sumSeries(all []series) (total float64) {
	for _, s := range all {
		total += s.value
	}
	return total
}

// findSeries returns the series of the named metric that match where. For a histogram, the value is its sample
// count.
func findSeries(families map[string]*dto.MetricFamily, name string, matchers []Match) (found []series) {
	f := families[name]
	if f == nil {
		f = families[strings.TrimSuffix(name, "_count")]
	}
	for _, m := range f.GetMetric() {
		s := series{labels: m.GetLabel()}
		switch {
		case m.Counter != nil:
			s.value = m.Counter.GetValue()
		case m.Gauge != nil:
			s.value = m.Gauge.GetValue()
		case m.Histogram != nil:
			s.value = float64(m.Histogram.GetSampleCount())
		}
		if !slices.ContainsFunc(matchers, func(w Match) bool { return slices.Contains(w.Values, s.label(w.Label)) == w.Not }) {
			found = append(found, s)
		}
	}
	return found
}
