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
	"quorumta/bench/faults/summary"
)

// faultsCmd implements "bench faults".
type faultsCmd struct {
	Binary  string        `help:"The program: go build -o quorumta ./cmd/quorumta." type:"existingfile"`
	Old     string        `help:"An older program, from which nodes are upgraded." type:"existingfile"`
	All     bool          `help:"Try every fault, in random sequence."`
	Month   bool          `help:"Try what administrators do and meet in a month, on one cluster; alarms and refusals count too. --fault chooses among its rounds."`
	Away    time.Duration `help:"With --month: how long the smart host is away." default:"10m"`
	Fault   []string      `help:"Try this one; may be given again."`
	Repeat  int           `help:"Go through them so often; medians and worst are printed." default:"1"`
	List    bool          `help:"Say what faults there are."`
	Table   bool          `help:"Try nothing; make a Markdown table of earlier reports."`
	Reports []string      `arg:"" optional:"" help:"With --table: what --json wrote." type:"existingfile"`
	Seed    uint64        `help:"Repeat this sequence; 0: draw one." default:"0"`
	faultsClusterFlags
	Dir  string `help:"Keep configurations and logs here." type:"path"`
	JSON string `help:"Write the report here." type:"path" name:"json"`
}

// faultsClusterFlags configure the cluster under test and its load.
type faultsClusterFlags struct {
	Nodes int           `help:"Nodes of the cluster: 3, with --month 5."`
	For   time.Duration `help:"Load in each round: 15s, with --month 2m."`
	Rate  float64       `help:"Messages a second: 50, with --month 150."`
	Plain bool          `help:"No namespaces and no file systems, and no faults that need them."`
}

// faultsReport is the output of --json.
type faultsReport struct {
	faults.Report
	Summary []summary.Row `json:"summary"`
}

// Run injects the selected faults and fails if a delivery guarantee was violated.
func (c *faultsCmd) Run(ctx context.Context) error {
	if c.List {
		return c.list()
	}
	if c.Table {
		return c.table(os.Stdout)
	}
	if c.Binary == "" || c.All == (c.Month || len(c.Fault) > 0) || len(c.Reports) > 0 {
		return errors.New("say --binary FILE and one of --all, --month and --fault NAME; --list names the faults; --table REPORT... makes a table")
	}
	if c.Seed == 0 {
		c.Seed = rand.Uint64N(1_000_000) + 1
	}
	report, err := faults.Run(ctx, faults.Options{
		Binary: c.Binary, Old: c.Old, Dir: c.Dir, Nodes: c.Nodes, Faults: c.Fault, Repeat: c.Repeat, Seed: c.Seed,
		For: c.For, Rate: c.Rate, Plain: c.Plain, Month: c.Month, Away: c.Away,
	}, func(line string) { fmt.Fprintln(os.Stderr, line) })
	if len(report.Results) > 0 {
		err = errors.Join(err, c.report(os.Stdout, report))
	}
	if err == nil && !report.OK() {
		err = errVerdict
	}
	return err
}

// report prints the results, adds a summary if rounds were repeated, and writes the JSON file.
func (c *faultsCmd) report(w io.Writer, report faults.Report) error {
	rows := summary.Of(report)
	err := report.Print(w)
	if err == nil && c.Repeat > 1 {
		err = summary.Print(w, rows)
	}
	return errors.Join(err, writeJSON(c.JSON, faultsReport{report, rows}))
}

// list prints the name and description of each fault.
func (c *faultsCmd) list() error {
	w := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', 0)
	for _, name := range faults.Names() {
		fmt.Fprintf(w, "%s\t%s\n", name, faults.About(name))
	}
	return w.Flush()
}

// table merges earlier JSON reports into a Markdown table.
func (c *faultsCmd) table(w io.Writer) error {
	if len(c.Reports) == 0 {
		return errors.New("name the reports that --json wrote")
	}
	var reports []faults.Report
	for _, path := range c.Reports {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		var r faults.Report
		if err := json.Unmarshal(text, &r); err != nil {
			return fmt.Errorf("%s is no report: %w", path, err)
		}
		reports = append(reports, r)
	}
	return summary.Markdown(w, reports...)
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
