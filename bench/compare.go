package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/measure"
	"quorumta/bench/report"
	"quorumta/bench/throughput"
)

// gridFlags select the workloads to measure and their duration.
type gridFlags struct {
	Sizes         []int         `help:"Message size in bytes." default:"10000"`
	Sessions      []int         `help:"Number of concurrent connections." default:"50"`
	PerConnection []int         `help:"Messages per connection; 1 opens a new connection for each message." default:"100" name:"carry"`
	Rate          float64       `help:"Messages per second, regardless of the relay's speed; 0 means as fast as possible." default:"0"`
	Deferred      int           `help:"Repeat each workload with a next hop that defers this percentage of the messages at random." default:"0"`
	Duration      time.Duration `help:"Duration of the measured load in each workload." default:"10s" name:"for"`
	WarmUp        time.Duration `help:"Duration of the warm-up before each measurement." default:"2s" name:"warm"`
	DrainTimeout  time.Duration `help:"Timeout for delivery after the load ends." default:"30s" name:"drain"`
	Rounds        int           `help:"Number of rounds; tables show medians." default:"3"`
	Dir           string        `help:"Directory for data and configurations, on the disk to be measured." type:"path"`
	Out           string        `help:"Path prefix for the JSON report and plots: NAME.json and NAME-….svg." placeholder:"docs/internals/performance/NAME" type:"path"`

	// record, unless nil, is added to the JSON report.
	record *harness.Provenance
}

// maxDeferredPercent keeps most of the mail awaited; see throughput.Workload.
const maxDeferredPercent = 25

// Validate is called by the flag parser.
func (f gridFlags) Validate() error {
	if f.Deferred < 0 || f.Deferred > maxDeferredPercent {
		return fmt.Errorf("--deferred must be from 0 to %d", maxDeferredPercent)
	}
	return nil
}

// recordProvenance makes the JSON report, if there is one, identify the measured binary.
func (f *gridFlags) recordProvenance(ctx context.Context, binary string) error {
	if f.Out == "" {
		return nil
	}
	record, err := harness.NewProvenance(ctx, binary)
	f.record = &record
	return err
}

// plan returns a plan with one workload for each combination of the flags.
func (f gridFlags) plan() throughput.Plan {
	p := throughput.Plan{
		Dir: f.Dir, Rounds: f.Rounds, Duration: f.Duration, WarmUp: f.WarmUp, Drain: f.DrainTimeout,
		Logf: func(line string) { fmt.Fprintln(os.Stderr, line) },
	}
	for _, size := range f.Sizes {
		for _, sessions := range f.Sessions {
			for _, perConnection := range f.PerConnection {
				workload := throughput.Workload{Size: size, Sessions: sessions, PerConnection: perConnection, Rate: f.Rate}
				p.Workloads = append(p.Workloads, workload)
				if f.Deferred != 0 {
					workload.DeferredPercent = f.Deferred
					p.Workloads = append(p.Workloads, workload)
				}
			}
		}
	}
	return p
}

// compare runs a plan, prints the results relative to bases, and writes the report.
func (f gridFlags) compare(ctx context.Context, p throughput.Plan, bases ...string) error {
	return f.compareWithTable(ctx, func(r throughput.Report) error { return throughput.PrintMedians(os.Stdout, r.Medians, bases...) }, p)
}

// compareWithTable runs several plans, prints the results with table, and writes the report and plots.
func (f gridFlags) compareWithTable(ctx context.Context, table func(throughput.Report) error, plans ...throughput.Plan) error {
	dir, remove, err := makeWorkDir(f.Dir)
	if err != nil {
		return err
	}
	defer remove()
	result := throughput.Report{Command: harness.CommandLine(os.Args[1:]), Started: time.Now().UTC(), Machine: measure.ThisHost(),
		Durable: map[string]string{}}
	for i, p := range plans {
		plans[i].Dir = dir
		for _, k := range p.Kinds {
			result.Durable[k.Name] = k.Durability
		}
	}
	result.Results, err = throughput.Compare(ctx, plans...)
	result.Took = time.Since(result.Started)
	if len(result.Results) == 0 {
		return errors.Join(err, errors.New("nothing was measured"))
	}
	result.Medians = throughput.Medians(result.Results)
	if f.record != nil {
		f.record.Finish()
	}
	err = errors.Join(err, table(result), writeReport(f.Out, report.Comparison{Provenance: f.record, Report: result}))
	if f.Out == "" {
		return err
	}
	return errors.Join(err, drawComparison(f.Out, result))
}

// makeWorkDir creates a directory under dir that other users' processes can enter. An empty dir means the
// system's temporary directory.
func makeWorkDir(dir string) (workDir string, remove func(), err error) {
	if dir != "" {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return "", nil, err
		}
	}
	workDir, err = os.MkdirTemp(dir, "bench-")
	if err != nil {
		return "", nil, err
	}
	return workDir, func() { _ = os.RemoveAll(workDir) }, os.Chmod(workDir, 0o755)
}

// writeReport writes v as JSON to out+".json". It does nothing if out is empty.
func writeReport(out string, v any) error {
	if out == "" {
		return nil
	}
	text, err := json.MarshalIndent(v, "", "  ")
	if err == nil {
		err = os.MkdirAll(filepath.Dir(out), 0o755)
	}
	if err == nil {
		err = os.WriteFile(out+".json", text, 0o644)
	}
	if err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	return nil
}

// clusterFlags select the clusters to measure.
type clusterFlags struct {
	Binary string   `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes  []int    `help:"Number of nodes in each cluster." default:"3"`
	Config []string `help:"Setting to add to each configuration: \"SECTION.KEY: VALUE\" (such as cluster.shards: 6), or a line to append. Repeatable." sep:"none"`
	Env    []string `help:"Environment variable for the nodes, as NAME=VALUE. Repeatable." sep:"none"`
}

// kinds returns one subject for each cluster size.
func (f clusterFlags) kinds() []harness.SubjectKind {
	var out []harness.SubjectKind
	for _, n := range f.Nodes {
		out = append(out, harness.QuorumtaKind(fmt.Sprintf("quorumta-%d", n), f.options(n)))
	}
	return out
}

// optionsFor returns cluster options whose configuration is edited first by editConfig and then by --config.
func (f clusterFlags) optionsFor(nodes int, editConfig func([]byte) []byte) harness.QuorumtaOptions {
	o := f.options(nodes)
	o.Edit = func(_ string, config []byte) []byte { return harness.AddSettings(editConfig(config), f.Config...) }
	return o
}

// options returns the options for a cluster of the given size, with --config applied.
func (f clusterFlags) options(nodes int) harness.QuorumtaOptions {
	o := harness.QuorumtaOptions{Binary: f.Binary, Nodes: nodes, Env: f.Env}
	if len(f.Config) > 0 {
		o.Edit = func(_ string, config []byte) []byte { return harness.AddSettings(config, f.Config...) }
	}
	return o
}
