package faults

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"quorumta/bench/throughput"
)

// PrintWANResults writes a table of medians, sorted by one-way delay within each workload. Relay rates are also shown
// relative to the shortest delay. delays maps subject names to their delay.
func PrintWANResults(w io.Writer, medians []throughput.Result, delays map[string]time.Duration) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "cell\tone-way delay\trounds\taccept/s\trelay/s\tvs. nearest\tdot p50 ms\tround trips\tp99\tround trips\tCPU ms\tundelivered\tduplicates\trefused\t")
	for len(medians) > 0 {
		workload := medians[0].Workload
		n := 1
		for n < len(medians) && medians[n].Workload == workload {
			n++
		}
		results := slices.Clone(medians[:n])
		medians = medians[n:]
		slices.SortFunc(results, func(a, b throughput.Result) int { return cmp.Compare(delays[a.Subject], delays[b.Subject]) })
		for _, r := range results {
			trip := 2 * delays[r.Subject]
			fmt.Fprintf(t, "%s\t%s\t%d\t%.0f\t%.0f\t%.0f %%\t%.1f\t%s\t%.1f\t%s\t%.2f\t%d\t%d\t%d\t\n", workload, r.Subject, r.Round, r.AcceptRate, r.RelayRate,
				100*r.RelayRate/results[0].RelayRate, r.Latency.P50, formatRoundTrips(r.Latency.P50, trip),
				r.Latency.P99, formatRoundTrips(r.Latency.P99, trip),
				r.CPU(), r.Accepted-r.Delivered, r.Copies, r.Refused)
		}
	}
	return t.Flush()
}

// formatRoundTrips formats a latency in milliseconds as a multiple of the round-trip time.
func formatRoundTrips(ms float64, trip time.Duration) string {
	if trip == 0 {
		return "–"
	}
	return fmt.Sprintf("%.2f", ms/(float64(trip)/float64(time.Millisecond)))
}
