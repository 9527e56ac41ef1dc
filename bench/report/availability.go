package report

import (
	"fmt"
	"slices"

	"quorumta/bench/availability"
	"quorumta/bench/harness"
)

// Availability is the report of "bench availability".
type Availability struct {
	Provenance    harness.Provenance `json:"provenance"`
	OutageSeconds float64            `json:"outage_seconds"`
	// NoFallback is set if the cluster ran without the fallback queue.
	NoFallback bool                  `json:"no_fallback,omitempty"`
	Results    []availability.Result `json:"results"`
}

// availabilityRuns holds repeated runs of "bench availability".
type availabilityRuns []Availability

// bySetting separates the runs without the fallback queue from those with it.
func (runs availabilityRuns) bySetting() (off, on availabilityRuns) {
	for _, run := range runs {
		if run.NoFallback {
			off = append(off, run)
		} else {
			on = append(on, run)
		}
	}
	return off, on
}

// check returns an error unless every event ran equally often with each setting, so that no unfavorable result can
// be left out. The events may be spread over several runs.
func (runs availabilityRuns) check() error {
	off, on := runs.bySetting()
	rounds := off.count(availability.Events()[0])
	for _, name := range availability.Events() {
		if rounds == 0 || off.count(name) != rounds || on.count(name) != rounds {
			return fmt.Errorf("the event %s has %d results with the fallback queue and %d without; measure all events and both settings equally often",
				name, on.count(name), off.count(name))
		}
	}
	return nil
}

// results returns the results of the named events.
func (runs availabilityRuns) results(events ...string) (results []availability.Result) {
	for _, run := range runs {
		for _, r := range run.Results {
			if slices.Contains(events, r.Event) {
				results = append(results, r)
			}
		}
	}
	return results
}

// count returns how often an event ran.
func (runs availabilityRuns) count(event string) int { return len(runs.results(event)) }

// total sums the results of the named events.
func (runs availabilityRuns) total(events ...string) (cluster, pair availability.Tally) {
	for _, r := range runs.results(events...) {
		cluster.Add(r.Cluster)
		pair.Add(r.Postfix)
	}
	return cluster, pair
}

// section describes the runs and lists their results.
func (runs availabilityRuns) section() string {
	var records []harness.Provenance
	var loads []float64
	var sent []int
	for _, run := range runs {
		records = append(records, run.Provenance)
		for _, r := range run.Results {
			loads = append(loads, r.Load)
			sent = append(sent, r.Cluster.Sent)
		}
	}
	off, on := runs.bySetting()
	conditions := fmt.Sprintf("Each row covers %s of %d to %d messages, in which failures lasted %g seconds. The machine's load average was %.1f to %.1f. "+
		"Cells show quorumta/Postfix, and counts are bold where quorumta did worse.",
		describeRounds(off.count(availability.Events()[0])), slices.Min(sent), slices.Max(sent), runs[0].OutageSeconds, slices.Min(loads), slices.Max(loads))
	return joinParagraphs(describeRuns(records...), conditions, off.table("Default settings"), on.table("With the fallback queue"))
}

func describeRounds(n int) string {
	if n == 1 {
		return "one run"
	}
	return fmt.Sprintf("%d runs", n)
}

// table lists the totals of each event.
func (runs availabilityRuns) table(title string) string {
	t := newMarkdownTable(1, title, "Refused", "Refused, impatient", "Lost", "Duplicated", "Longest delay (s)")
	for _, name := range availability.Events() {
		c, p := runs.total(name)
		refused := compareCounts(c.RefusedWithLongTimeout, p.RefusedWithLongTimeout)
		if c.SentAfterCommand > 0 {
			refused += fmt.Sprintf("; %d of %d after the command", c.RefusedAfterCommand, c.SentAfterCommand)
		}
		t.add(runs.results(name)[0].Description, refused, compareCounts(c.Refused, p.Refused),
			compareCounts(c.Lost, p.Lost), compareCounts(c.Duplicated, p.Duplicated), fmt.Sprintf("%.1f/%.1f", c.DelaySeconds, p.DelaySeconds))
	}
	return t.String()
}

// compareCounts formats two counts of failures.
func compareCounts(cluster, pair int) string {
	if cluster > pair {
		return fmt.Sprintf("**%d/%d**", cluster, pair)
	}
	return fmt.Sprintf("%d/%d", cluster, pair)
}
