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

// checkEvents returns an error unless the report has every event, so that no unfavorable row can be left out.
func (a Availability) checkEvents() error {
	for _, name := range availability.Events() {
		if !slices.ContainsFunc(a.Results, func(r availability.Result) bool { return r.Event == name }) {
			return fmt.Errorf("availability.json lacks the event %s", name)
		}
	}
	return nil
}

// section describes the run and lists its results.
func (a Availability) section() string {
	t := newTable(1, "Event", "Refused", "Lost", "Duplicated", "Longest delay (s)")
	for _, r := range a.Results {
		c, p := r.Cluster, r.Postfix
		t.add(r.Description, compareCounts(c.Refused, p.Refused), compareCounts(c.Lost, p.Lost), compareCounts(c.Duplicated, p.Duplicated),
			fmt.Sprintf("%.1f / %.1f", c.DelaySeconds, p.DelaySeconds))
	}
	conditions := fmt.Sprintf("Each relay was sent %d messages per event, and failures lasted %g seconds. The machine's load average was %s. "+
		"Cells show quorumta / Postfix, and counts are bold where quorumta did worse.",
		a.Results[0].Cluster.Sent, a.OutageSeconds, a.loadRange())
	return paragraphs(describeRuns(a.Provenance), conditions, t.String(), a.headline())
}

// loadRange returns the lowest and highest load average of the events.
func (a Availability) loadRange() string {
	var loads []float64
	for _, r := range a.Results {
		loads = append(loads, r.Load)
	}
	return fmt.Sprintf("%.1f to %.1f", slices.Min(loads), slices.Max(loads))
}

// headline sums up all events, and states their conditions.
func (a Availability) headline() string {
	var c, p availability.Tally
	worse := 0
	for _, r := range a.Results {
		c.Sent += r.Cluster.Sent
		c.Refused += r.Cluster.Refused
		c.Lost += r.Cluster.Lost
		p.Refused += r.Postfix.Refused
		p.Lost += r.Postfix.Lost
		if r.Cluster.Refused > r.Postfix.Refused || r.Cluster.Lost > r.Postfix.Lost {
			worse++
		}
	}
	setting := "With the fallback queue on, which is not the default"
	if a.NoFallback {
		setting = "With the fallback queue off, which is the default"
	}
	return fmt.Sprintf("%s, the cluster refused %d and lost %d of %s messages sent once during restarts and failures. "+
		"A Postfix pair refused %d and lost %d, and did better in %d of %d events. Each event ran once, at a load average of %s, so small differences are noise.",
		setting, c.Refused, c.Lost, integer(c.Sent), p.Refused, p.Lost, worse, len(a.Results), a.loadRange())
}

// compareCounts formats two counts of failures.
func compareCounts(cluster, pair int) string {
	if cluster > pair {
		return fmt.Sprintf("**%d / %d**", cluster, pair)
	}
	return fmt.Sprintf("%d / %d", cluster, pair)
}
