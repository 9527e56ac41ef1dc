package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"quorumta/bench/cost"
	"quorumta/bench/measure"
	"quorumta/bench/work"
)

// costCmd implements "bench cost".
type costCmd struct {
	clusterFlags
	gridFlags
	Idle    time.Duration `help:"How long to measure each cluster while idle; 0 skips this." default:"3s"`
	NoSyncs bool          `help:"Skip the second run under strace that counts syncs."`
}

// costReport is the JSON output of "bench cost" and "bench scale".
type costReport struct {
	Command string        `json:"command"`
	Started time.Time     `json:"started"`
	Machine measure.Host  `json:"machine"`
	Reports []cost.Report `json:"reports"`
}

// Run measures each cluster with each cell.
func (c *costCmd) Run(ctx context.Context) error {
	report, err := c.measure(ctx)
	if len(report.Reports) == 0 {
		return err
	}
	return errors.Join(err, printCosts(report.Reports), writeReport(c.Out, report), c.drawCosts(report.Reports))
}

// measure runs every combination of round, cell and cluster size and collects the costs.
func (c *costCmd) measure(ctx context.Context) (costReport, error) {
	report := costReport{Command: strings.Join(os.Args[1:], " "), Started: time.Now().UTC(), Machine: measure.ThisHost()}
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return report, err
	}
	defer remove()
	p := c.plan()
	for round := range c.Rounds {
		for _, cell := range p.Cells {
			for _, nodes := range c.Nodes {
				r, err := cost.Measure(ctx, cost.Options{Cluster: c.options(nodes), Dir: dir, Cell: cell, Work: p.Options,
					Idle: c.Idle, NoSyncs: c.NoSyncs})
				if err != nil {
					return report, err
				}
				r.Result.Round = round + 1
				p.Say(fmt.Sprintf("round %d, %d nodes, %s: %.2f ms, written %.2f, syncs %.2f", round+1, nodes, cell, r.Sum.CPU, r.Sum.Written, r.Sum.Syncs))
				report.Reports = append(report.Reports, r)
			}
		}
	}
	return report, nil
}

// printCosts prints a table of the costs per node.
func printCosts(reports []cost.Report) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "cell\tround\tcluster\tnode\t"+cost.Header+"\t")
	for _, r := range reports {
		for _, line := range r.Lines() {
			fmt.Fprintf(w, "%s\t%d\t%s\t%s\t\n", r.Result.Cell, r.Result.Round, r.Result.Subject, line)
		}
	}
	return w.Flush()
}

// drawCosts plots CPU time and bytes written, summed over all nodes.
func (c *costCmd) drawCosts(reports []cost.Report) error {
	var rs []work.Result
	for _, r := range reports {
		rs = append(rs, r.Result)
	}
	medians := work.Medians(rs)
	return errors.Join(
		draw(c.Out, "cpu", barChart(medians, "CPU time per message, all nodes", "ms", work.Result.CPU)),
		draw(c.Out, "written", barChart(medians, "Bytes written per byte accepted, all nodes", "bytes", work.Result.Written)),
	)
}
