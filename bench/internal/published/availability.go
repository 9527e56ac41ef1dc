package published

import (
	"fmt"
	"slices"

	"quorumta/bench/internal/availability"
	"quorumta/bench/internal/provenance"
)

// Availability is the report of "bench availability".
type Availability struct {
	Provenance    provenance.Record `json:"provenance"`
	OutageSeconds float64           `json:"outage_seconds"`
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

// check returns an error unless both settings ran equally often and every run has every event, so that no
// unfavorable result can be left out.
func (runs availabilityRuns) check() error {
	off, on := runs.bySetting()
	if len(off) != len(on) {
		return fmt.Errorf("%d availability runs have the fallback queue and %d do not; measure both settings equally often", len(on), len(off))
	}
	for _, run := range runs {
		for _, name := range availability.Events() {
			if !slices.ContainsFunc(run.Results, func(r availability.Result) bool { return r.Event == name }) {
				return fmt.Errorf("the run %q lacks the event %s", run.Provenance.Command, name)
			}
		}
	}
	return nil
}

// total sums the results of the named events.
func (runs availabilityRuns) total(events ...string) (cluster, pair availability.Tally) {
	for _, run := range runs {
		for _, r := range run.Results {
			if slices.Contains(events, r.Event) {
				cluster.Add(r.Cluster)
				pair.Add(r.Postfix)
			}
		}
	}
	return cluster, pair
}

// section describes the runs and lists their results.
func (runs availabilityRuns) section() string {
	var records []provenance.Record
	var loads []float64
	for _, run := range runs {
		records = append(records, run.Provenance)
		for _, r := range run.Results {
			loads = append(loads, r.Load)
		}
	}
	off, on := runs.bySetting()
	conditions := fmt.Sprintf("Each row sums %d runs of %d messages, in which failures lasted %g seconds. The machine's load average was %.1f to %.1f. "+
		"Cells show quorumta / Postfix, and counts are bold where quorumta did worse.",
		len(off), runs[0].Results[0].Cluster.Sent, runs[0].OutageSeconds, slices.Min(loads), slices.Max(loads))
	return paragraphs(describeRuns(records...), conditions, off.table("Default settings"), on.table("With the fallback queue"))
}

// table lists the totals of each event.
func (runs availabilityRuns) table(title string) string {
	t := newTable(1, title, "Refused", "Lost", "Duplicated", "Longest delay (s)")
	for _, r := range runs[0].Results {
		c, p := runs.total(r.Event)
		t.add(r.Description, compareCounts(c.Refused, p.Refused), compareCounts(c.Lost, p.Lost), compareCounts(c.Duplicated, p.Duplicated),
			fmt.Sprintf("%.1f / %.1f", c.DelaySeconds, p.DelaySeconds))
	}
	return t.String()
}

// compareCounts formats two counts of failures.
func compareCounts(cluster, pair int) string {
	if cluster > pair {
		return fmt.Sprintf("**%d / %d**", cluster, pair)
	}
	return fmt.Sprintf("%d / %d", cluster, pair)
}
