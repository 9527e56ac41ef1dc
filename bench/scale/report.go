package scale

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"
)

// scenarioResult is the result of one scenario.
type scenarioResult struct {
	Name string `json:"name"`
	// Size is the number of the items that Name describes.
	Size int `json:"size"`
	// Duration is the scenario's duration, and TimeLimit its limit, or 0 for none.
	Duration  time.Duration `json:"took_ns"`
	TimeLimit time.Duration `json:"may_take_ns,omitempty"`
	// CPU is the node's CPU time, including that for the background messages.
	CPU time.Duration `json:"cpu_ns"`
	// Memory is the node's peak memory, in bytes.
	Memory int64 `json:"memory"`
	// Background summarizes the background messages.
	Background backgroundSummary `json:"beside"`
	// Failure is the error if the scenario did not complete.
	Failure string `json:"fault,omitempty"`
}

// backgroundSummary summarizes the background messages of a scenario.
type backgroundSummary struct {
	Sent int64 `json:"sent"`
	// Refused counts the messages that the node did not acknowledge.
	Refused int64 `json:"refused"`
	// Slowest is the longest time from a message's scheduled submission to its delivery.
	Slowest time.Duration `json:"slowest_ns"`
}

// Limits on a node's memory and on the delay of a background message.
const (
	maxMemoryBytes     = 600 * megabyte
	maxBackgroundDelay = time.Second
	megabyte           = 1_000_000
)

// OK reports whether the scenario completed within all limits.
func (r scenarioResult) OK() bool {
	return r.Failure == "" && (r.TimeLimit == 0 || r.Duration <= r.TimeLimit) && r.Memory <= maxMemoryBytes &&
		r.Background.Sent > 0 && r.Background.Refused == 0 && r.Background.Slowest <= maxBackgroundDelay
}

// largeReport has one row per scenario.
type largeReport []scenarioResult

// OK reports whether there are rows and all of them are OK.
func (r largeReport) OK() bool {
	for _, row := range r {
		if !row.OK() {
			return false
		}
	}
	return len(r) > 0
}

// Print writes a table, followed by the errors.
func (r largeReport) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "CASE\tSIZE\tTIME\tTIME LIMIT\tCPU\tMEMORY\tBACKGROUND MESSAGES\tREFUSED\tSLOWEST\tGOOD")
	for _, row := range r {
		limit := "-"
		if row.TimeLimit > 0 {
			limit = fmt.Sprintf("%.1f s", row.TimeLimit.Seconds())
		}
		fmt.Fprintf(t, "%s\t%d\t%.1f s\t%s\t%.2f s\t%d MB\t%d\t%d\t%.2f s\t%v\n", row.Name, row.Size, row.Duration.Seconds(), limit,
			row.CPU.Seconds(), row.Memory/megabyte, row.Background.Sent, row.Background.Refused, row.Background.Slowest.Seconds(), row.OK())
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, row := range r {
		if row.Failure != "" {
			fmt.Fprintf(w, "%s, %d: %s\n", row.Name, row.Size, row.Failure)
		}
	}
	_, err := fmt.Fprintf(w, "\ngood: within the time limit, at most %d MB, and no background message refused or delayed by more than %v\n",
		maxMemoryBytes/megabyte, maxBackgroundDelay)
	return err
}

// mailingComparison is the CPU time of three nodes and of Postfix for one message with failures.
type mailingComparison struct {
	Recipients       int
	Cluster, Postfix time.Duration
}

// String returns both times and their ratio.
func (c *mailingComparison) String() string {
	return fmt.Sprintf("CPU time for %d recipients, 10%% deferred and 10%% rejected: three nodes %.2f s, Postfix %.2f s, ratio %.2f",
		c.Recipients, c.Cluster.Seconds(), c.Postfix.Seconds(), c.Cluster.Seconds()/c.Postfix.Seconds())
}
