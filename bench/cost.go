package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"text/tabwriter"
	"time"

	"quorumta/bench/measure"
	"quorumta/bench/throughput"
)

// costCmd implements "bench cost".
type costCmd struct {
	clusterFlags
	gridFlags
	Idle    time.Duration `help:"How long to measure each cluster while idle; 0 skips this." default:"3s"`
	NoSyncs bool          `help:"Skip the second run under strace that counts syncs."`

	Features   bool           `help:"Instead, measure the CPU time of each feature through each interface, at a usual size and at ten times that size. quorumta-client is taken from the directory of the binary."`
	Rows       *regexp.Regexp `help:"With --features: measure only the rows whose \"INTERFACE: FEATURE\" matches this regular expression." placeholder:"REGEXP"`
	Scale      float64        `help:"With --features: factor for all sizes." default:"1"`
	Seed       uint64         `help:"With --features: seed of the generated inputs." default:"1"`
	NoPostfix  bool           `help:"With --features: measure only quorumta. The comparison with Postfix requires root." name:"alone"`
	InstallDir string         `help:"With --features: directory in which Postfix is installed and kept; must not be under /usr, /etc, /var or /run." type:"path" name:"rooms"`
}

// costReport is the JSON output of "bench cost" and "bench scale".
type costReport struct {
	Command string                  `json:"command"`
	Started time.Time               `json:"started"`
	Machine measure.Host            `json:"machine"`
	Reports []throughput.CostReport `json:"reports"`
}

// Run measures each cluster with each workload.
func (c *costCmd) Run(ctx context.Context) error {
	if c.Features {
		return c.measureFeatures(ctx)
	}
	report, err := c.measure(ctx)
	if len(report.Reports) == 0 {
		return err
	}
	return errors.Join(err, printCosts(report.Reports), writeReport(c.Out, report), c.drawCosts(report.Reports))
}

// measureFeatures prints the table of features for each cluster size.
func (c *costCmd) measureFeatures(ctx context.Context) error {
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return err
	}
	defer remove()
	o := throughput.FeatureOptions{Dir: dir, Rows: c.Rows, Scale: c.Scale, Seed: c.Seed, Idle: c.Idle, Logf: c.plan().Logf}
	if !c.NoPostfix {
		installRoot, err := throughput.InstallDir(c.InstallDir)
		if err != nil {
			return err
		}
		postfix, err := throughput.InstallPeer(ctx, installRoot, "postfix")
		if err != nil {
			return err
		}
		o.Postfix = &postfix
	}
	var tables []throughput.FeatureTable
	for _, nodes := range c.Nodes {
		o.Cluster = c.options(nodes)
		table, err := throughput.MeasureFeatures(ctx, o)
		tables = append(tables, table)
		err = errors.Join(err, table.Print(os.Stdout), writeReport(c.Out, tables))
		if err != nil {
			return err
		}
	}
	return nil
}

// measure runs every combination of round, workload and cluster size and collects the costs.
func (c *costCmd) measure(ctx context.Context) (costReport, error) {
	report := costReport{Command: strings.Join(os.Args[1:], " "), Started: time.Now().UTC(), Machine: measure.ThisHost()}
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return report, err
	}
	defer remove()
	p := c.plan()
	for round := range c.Rounds {
		for _, workload := range p.Workloads {
			for _, nodes := range c.Nodes {
				r, err := throughput.MeasureCost(ctx, throughput.CostOptions{Cluster: c.options(nodes), Dir: dir, Workload: workload, Work: p.Options,
					Idle: c.Idle, NoSyncs: c.NoSyncs})
				if err != nil {
					return report, err
				}
				r.Result.Round = round + 1
				p.Logf(fmt.Sprintf("round %d, %d nodes, %s: %.2f ms, written %.2f, syncs %.2f",
					round+1, nodes, workload, r.Sum.CPU, r.Sum.Written, r.Sum.Syncs))
				report.Reports = append(report.Reports, r)
			}
		}
	}
	return report, nil
}

// printCosts prints a table of the costs per node.
func printCosts(reports []throughput.CostReport) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "cell\tround\tcluster\tnode\t"+throughput.CostTableHeader+"\t")
	for _, r := range reports {
		for _, line := range r.Lines() {
			fmt.Fprintf(w, "%s\t%d\t%s\t%s\t\n", r.Result.Workload, r.Result.Round, r.Result.Subject, line)
		}
	}
	return w.Flush()
}

// drawCosts plots CPU time and bytes written, summed over all nodes.
func (c *costCmd) drawCosts(reports []throughput.CostReport) error {
	var rs []throughput.Result
	for _, r := range reports {
		rs = append(rs, r.Result)
	}
	medians := throughput.Medians(rs)
	return errors.Join(
		writeChart(c.Out, "cpu", barChart(medians, "CPU time per message, all nodes", "ms", throughput.Result.CPU)),
		writeChart(c.Out, "written", barChart(medians, "Bytes written per byte accepted, all nodes", "bytes", throughput.Result.Written)),
	)
}
