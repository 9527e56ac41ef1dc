package faults

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"
)

// SummaryRow aggregates the rounds of one fault.
type SummaryRow struct {
	Fault string `json:"fault"`
	// Rounds counts the rounds that ran, and FailedRounds those that failed.
	Rounds       int `json:"rounds"`
	FailedRounds int `json:"not_ok"`
	// Outcome is the sum over all rounds.
	Outcome
	Differences int `json:"differences"`
	// Gap is the longest time without a 250. Failover is the failover time, over the rounds that had one.
	Gap      Quantiles `json:"gap_s"`
	Failover Quantiles `json:"takeover_s"`
	// Wait is the longest wait of one client, over the rounds in which a leader failed.
	Wait Quantiles `json:"wait_s"`
}

// Quantiles are quantiles, in seconds.
type Quantiles struct {
	// Count is the number of samples.
	Count  int     `json:"count"`
	Median float64 `json:"median"`
	// P99 equals Worst if there are fewer than 100 samples.
	P99   float64 `json:"p99"`
	Worst float64 `json:"worst"`
}

// newQuantiles computes the quantiles of times.
func newQuantiles(times []float64) Quantiles {
	n := len(times)
	if n == 0 {
		return Quantiles{}
	}
	sorted := slices.Sorted(slices.Values(times))
	return Quantiles{
		Count:  n,
		Median: (sorted[(n-1)/2] + sorted[n/2]) / 2,
		P99:    sorted[int(math.Ceil(0.99*float64(n)))-1],
		Worst:  sorted[n-1],
	}
}

// Summarize returns one row for each fault that ran, sorted by name.
func Summarize(reports ...Report) []SummaryRow {
	rounds := map[string][]Result{}
	for _, report := range reports {
		for _, r := range report.Results {
			if r.SkipReason == "" {
				rounds[r.Fault] = append(rounds[r.Fault], r)
			}
		}
	}
	var rows []SummaryRow
	for name, results := range rounds {
		rows = append(rows, newSummaryRow(name, results))
	}
	slices.SortFunc(rows, func(a, b SummaryRow) int { return cmp.Compare(a.Fault, b.Fault) })
	return rows
}

// newSummaryRow aggregates the results of one fault.
func newSummaryRow(name string, results []Result) SummaryRow {
	row := SummaryRow{Fault: name, Rounds: len(results)}
	var gaps, takeovers, waits []float64
	for _, r := range results {
		row.Acknowledged += r.Acknowledged
		row.Lost += r.Lost
		row.Transient += r.Transient
		row.Permanent += r.Permanent
		row.Unknown += r.Unknown
		row.NodeSwitches += r.NodeSwitches
		row.Unexpected += r.Unexpected
		row.Duplicates += r.Duplicates
		row.UnexplainedDuplicates += r.UnexplainedDuplicates
		row.InDoubt += r.InDoubt
		row.Differences += r.Differences
		if !r.OK() {
			row.FailedRounds++
		}
		if r.Problem != "" {
			continue // an aborted round has no valid timings
		}
		gaps = append(gaps, r.GapSeconds)
		if r.FailoverSeconds >= 0 {
			takeovers = append(takeovers, r.FailoverSeconds)
		}
		if r.MaxWaitSeconds > 0 {
			waits = append(waits, r.MaxWaitSeconds)
		}
	}
	row.Gap = newQuantiles(gaps)
	row.Failover = newQuantiles(takeovers)
	row.Wait = newQuantiles(waits)
	return row
}

// PrintSummary writes a table of the times for a terminal.
func PrintSummary(w io.Writer, rows []SummaryRow) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "FAULT\tROUNDS\tNOT OK\t4XX\tGAP\tP99\tWORST\tFAILOVER\tP99\tWORST\tSEEN\tWAIT\tWORST")
	for _, r := range rows {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t%d\t%s\t%s\n", r.Fault, r.Rounds, r.FailedRounds, r.Transient,
			r.Gap.seconds(r.Gap.Median), r.Gap.seconds(r.Gap.P99), r.Gap.seconds(r.Gap.Worst),
			r.Failover.seconds(r.Failover.Median), r.Failover.seconds(r.Failover.P99), r.Failover.seconds(r.Failover.Worst), r.Failover.Count,
			r.Wait.seconds(r.Wait.Median), r.Wait.seconds(r.Wait.Worst))
	}
	return t.Flush()
}

// seconds formats s, or a dash if t has no samples.
func (t Quantiles) seconds(s float64) string {
	if t.Count == 0 {
		return "–"
	}
	return fmt.Sprintf("%.2f", s)
}
