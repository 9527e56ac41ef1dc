package published

import (
	"fmt"
	"slices"

	"quorumta/bench/internal/availability"
	"quorumta/bench/internal/provenance"
)

// Availability is the report of "bench availability".
type Availability struct {
	Provenance    provenance.Record     `json:"provenance"`
	OutageSeconds float64               `json:"outage_seconds"`
	Results       []availability.Result `json:"results"`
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
	var loads []float64
	for _, r := range a.Results {
		c, p := r.Cluster, r.Postfix
		t.add(r.Description, compareCounts(c.Refused, p.Refused), compareCounts(c.Lost, p.Lost), compareCounts(c.Duplicated, p.Duplicated),
			fmt.Sprintf("%.1f / %.1f", c.DelaySeconds, p.DelaySeconds))
		loads = append(loads, r.Load)
	}
	conditions := fmt.Sprintf("Each relay was sent %d messages per event, and failures lasted %g seconds. The machine's load average was %.1f to %.1f. "+
		"Cells show quorumta / Postfix, and counts are bold where quorumta did worse.",
		a.Results[0].Cluster.Sent, a.OutageSeconds, slices.Min(loads), slices.Max(loads))
	return paragraphs(describeRuns(a.Provenance), conditions, t.String(), a.headline())
}

// headline sums up all events.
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
	return fmt.Sprintf("Of %s messages sent once during restarts and failures, the cluster refused %d and lost %d, while a Postfix pair refused %d and lost %d. "+
		"The cluster refused or lost more than the pair in %d of %d events.", integer(c.Sent), c.Refused, c.Lost, p.Refused, p.Lost, worse, len(a.Results))
}

// compareCounts formats two counts of failures.
func compareCounts(cluster, pair int) string {
	if cluster > pair {
		return fmt.Sprintf("**%d / %d**", cluster, pair)
	}
	return fmt.Sprintf("%d / %d", cluster, pair)
}
