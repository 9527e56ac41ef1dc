package throughput

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"
)

// FeatureTable is the result of MeasureFeatures.
type FeatureTable struct {
	Nodes int          `json:"nodes"`
	Seed  uint64       `json:"seed"`
	Rows  []FeatureRow `json:"rows"`
}

// FeatureRow is the cost of one feature through one interface.
type FeatureRow struct {
	Interface string `json:"interface"`
	Feature   string `json:"feature"`
	// Size is the usual number of units.
	Size int    `json:"size"`
	Unit string `json:"unit"`
	// Quorumta and Postfix are the costs at Size and at ten times that. A cost is nil if it was not measured.
	Quorumta [2]*FeatureCost `json:"quorumta"`
	Postfix  [2]*FeatureCost `json:"postfix"`
}

// FeatureCost is the result of one measurement.
type FeatureCost struct {
	// Server is the CPU time of all nodes beyond their idle use, and Commands that of the commands that were run.
	Server   time.Duration `json:"server_cpu_ns"`
	Commands time.Duration `json:"commands_cpu_ns"`
	// Memory is the peak resident size of the largest node in bytes, or 0 for Postfix.
	Memory int64 `json:"memory,omitempty"`
}

// String returns the CPU times in seconds, or "-" if c is nil.
func (c *FeatureCost) String() string {
	switch {
	case c == nil:
		return "-"
	case c.Commands == 0:
		return fmt.Sprintf("%.2f", c.Server.Seconds())
	}
	return fmt.Sprintf("%.2f + %.2f", c.Server.Seconds(), c.Commands.Seconds())
}

// minComparable is the CPU time below which noise dominates a ratio.
const minComparable = 20 * time.Millisecond

// formatRatio returns the ratio of two total CPU times, or "-" if one is missing or the divisor is too small.
func formatRatio(c, divisor *FeatureCost) string {
	if c == nil || divisor == nil || divisor.Server+divisor.Commands < minComparable {
		return "-"
	}
	return fmt.Sprintf("%.1f", float64(c.Server+c.Commands)/float64(divisor.Server+divisor.Commands))
}

// Print writes the table and its legend.
func (t FeatureTable) Print(w io.Writer) error {
	table := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(table, "INTERFACE\tFEATURE\tSIZE\tCPU\tCPU AT 10x\tGROWTH\tMB AT 10x\tPOSTFIX\tPOSTFIX AT 10x\tRATIO AT 10x")
	for _, row := range t.Rows {
		usual := row.Quorumta[0]
		tenfold := row.Quorumta[1]
		memory := "-"
		if tenfold != nil {
			memory = fmt.Sprint(tenfold.Memory / 1_000_000)
		}
		fmt.Fprintf(table, "%s\t%s\t%d %s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", row.Interface, row.Feature, row.Size, row.Unit,
			usual, tenfold, formatRatio(tenfold, usual), memory, row.Postfix[0], row.Postfix[1], formatRatio(tenfold, row.Postfix[1]))
	}
	fmt.Fprintf(table, "\nNodes: %d. Seed: %d. CPU is in seconds: all nodes + commands. Linear growth is 10. MB is the peak of the largest node.\n", t.Nodes, t.Seed)
	return table.Flush()
}
