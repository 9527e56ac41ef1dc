package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"text/tabwriter"
	"time"

	"quorumta/bench/faults"
	"quorumta/bench/harness"
	"quorumta/bench/report"
)

// faultsCmd implements "bench faults".
type faultsCmd struct {
	Binary          string        `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." type:"existingfile"`
	OldBinary       string        `help:"Older quorumta binary from which to upgrade the nodes." type:"existingfile" name:"old"`
	Mixed           bool          `help:"Run every second node with the --old binary, and check that added headers, DSN parameters and aliases reach the next hop, also through the fallback queue."`
	All             bool          `help:"Inject every fault, in random order."`
	Month           bool          `help:"Simulate a month of administrative tasks and incidents on one cluster, and also check alerts and rejections. --fault selects among its rounds."`
	SmarthostOutage time.Duration `help:"With --month: duration of the smarthost outage." default:"10m" name:"away"`
	Fault           []string      `help:"Fault to inject. Repeatable."`
	Repeat          int           `help:"Number of times to run the faults; the median and worst results are printed." default:"1"`
	List            bool          `help:"List the available faults."`
	Table           bool          `help:"Print a Markdown table of earlier reports instead of running faults."`
	Reports         []string      `arg:"" optional:"" help:"With --table: reports written by --json." type:"existingfile"`
	Seed            uint64        `help:"Random seed, to repeat an earlier sequence; 0 generates one." default:"0"`

	// These flags configure the cluster under test and its load.
	Nodes        int           `help:"Number of nodes (default 3, or 5 with --month)."`
	Duration     time.Duration `help:"Duration of the load in each round (default 15s, or 2m with --month)." name:"for"`
	Rate         float64       `help:"Messages per second (default 50, or 150 with --month)."`
	LoopbackOnly bool          `help:"Run without network namespaces and dedicated file systems, and skip the faults that need them." name:"plain"`
	LedShards    int           `help:"Before a leader fails, make it lead this many shards (default: leave leadership as it is)." name:"leads"`
	Login        bool          `help:"Make the clients authenticate over TLS."`

	Dir  string `help:"Directory in which to keep configurations and logs." type:"path"`
	JSON string `help:"File to write the JSON report to." type:"path" name:"json"`
}

// faultsReport is the output of --json.
type faultsReport struct {
	report.FaultRun
	Summary []faults.SummaryRow `json:"summary"`
}

// Run injects the selected faults and fails if a delivery guarantee was violated. With --list or --table, it only
// prints the faults or a table of earlier reports.
func (c *faultsCmd) Run(ctx context.Context) error {
	if c.List {
		return c.list()
	}
	if c.Table {
		return c.table(os.Stdout)
	}
	// A run needs either --all or a selection of faults, but not both.
	if c.Binary == "" || c.All == (c.Month || len(c.Fault) > 0) || len(c.Reports) > 0 {
		return errors.New("specify --binary FILE and one of --all, --month or --fault NAME; use --list to list the faults, or --table REPORT... to print a table")
	}
	if c.Seed == 0 {
		c.Seed = rand.Uint64N(1_000_000) + 1
	}
	run, err := c.describeRun(ctx)
	if err != nil {
		return err
	}
	run.Report, err = faults.Run(ctx, faults.Options{
		Binary: c.Binary, OldBinary: c.OldBinary, Mixed: c.Mixed, Dir: c.Dir, Nodes: c.Nodes, Faults: c.Fault, Repeat: c.Repeat, Seed: c.Seed,
		Duration: c.Duration, Rate: c.Rate, LoopbackOnly: c.LoopbackOnly, LedShards: c.LedShards,
		Login: c.Login, Month: c.Month, SmarthostOutage: c.SmarthostOutage,
	}, func(line string) { fmt.Fprintln(os.Stderr, line) })
	run.Provenance.Finish()
	if len(run.Results) > 0 {
		err = errors.Join(err, c.report(os.Stdout, run))
	}
	if err == nil && !run.OK() {
		err = errVerdict
	}
	return err
}

// describeRun returns a report without results. It queries the binaries only if the report will be saved.
func (c *faultsCmd) describeRun(ctx context.Context) (run report.FaultRun, err error) {
	run = report.FaultRun{LedShards: c.LedShards, Login: c.Login}
	if c.JSON == "" {
		return run, nil
	}
	run.Provenance, err = harness.NewProvenance(ctx, c.Binary)
	if err == nil && c.OldBinary != "" {
		run.OldCommit, err = harness.BinaryCommit(ctx, c.OldBinary)
	}
	return run, err
}

// report prints the results, adds a summary if rounds were repeated, and writes the JSON file.
func (c *faultsCmd) report(w io.Writer, run report.FaultRun) error {
	rows := faults.Summarize(run.Report)
	err := run.Print(w)
	if err == nil && c.Repeat > 1 {
		err = faults.PrintSummary(w, rows)
	}
	return errors.Join(err, writeJSON(c.JSON, faultsReport{run, rows}))
}

// list prints the name and description of each fault.
func (c *faultsCmd) list() error {
	w := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', 0)
	for _, name := range faults.Names() {
		fmt.Fprintf(w, "%s\t%s\n", name, faults.Description(name))
	}
	return w.Flush()
}

// table merges earlier JSON reports into a Markdown table.
func (c *faultsCmd) table(w io.Writer) error {
	if len(c.Reports) == 0 {
		return errors.New("--table needs one or more reports written by --json")
	}
	var reports []faults.Report
	for _, path := range c.Reports {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		var r faults.Report
		if err := json.Unmarshal(text, &r); err != nil {
			return fmt.Errorf("%s is not a valid report: %w", path, err)
		}
		reports = append(reports, r)
	}
	return faults.WriteMarkdown(w, reports...)
}

// writeJSON writes a report to a file. It does nothing if path is empty.
func writeJSON(path string, report any) error {
	if path == "" {
		return nil
	}
	text, err := json.MarshalIndent(report, "", "  ")
	if err == nil {
		err = os.WriteFile(path, text, 0o644)
	}
	if err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	return nil
}
