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

	"quorumta/bench/harness"
	"quorumta/bench/measure"
	"quorumta/bench/report"
	"quorumta/bench/throughput"
)

// scaleCmd implements "bench scale".
type scaleCmd struct {
	Binary   string        `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes    []int         `help:"Cluster sizes to measure. Each node leads one shard." default:"3,5,9,15"`
	Replicas int           `help:"Replicas per shard, if there are enough nodes." default:"3"`
	PerShard float64       `help:"Messages per second for each shard." default:"5"`
	Rate     float64       `help:"Messages per second for the whole cluster, instead of --per-shard."`
	Login    bool          `help:"Use the workload of \"bench submit\", with cluster-wide rate limits for each account."`
	NoSyncs  bool          `help:"Skip the second run under strace that counts syncs."`
	Size     int           `help:"Message size in bytes." default:"10000"`
	Duration time.Duration `help:"Duration of the load on each cluster." default:"10s" name:"for"`
	Idle     time.Duration `help:"How long to measure each cluster while idle." default:"5s"`
	Rounds   int           `help:"Number of rounds." default:"3"`
	Dir      string        `help:"Directory for data." type:"path"`
	Out      string        `help:"Path prefix for the JSON report and plot: NAME.json and NAME-….svg." type:"path"`
}

// Run measures the cost of a message in clusters of increasing size.
func (c *scaleCmd) Run(ctx context.Context) error {
	report := costReport{Command: strings.Join(os.Args[1:], " "), Started: time.Now().UTC(), Machine: measure.ThisHost()}
	var err error
	report.Reports, err = c.measure(ctx)
	if len(report.Reports) == 0 {
		return err
	}
	return errors.Join(err, printScale(report.Reports), writeReport(c.Out, report), c.drawCPU(report.Reports))
}

// measure runs each cluster size once per round. It stops at a cluster that does not relay all of its mail.
func (c *scaleCmd) measure(ctx context.Context) (reports []throughput.CostReport, err error) {
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return nil, err
	}
	defer remove()
	setup, err := throughput.NewSubmissionSetup(dir)
	if err != nil {
		return nil, err
	}
	for round := 1; round <= c.Rounds; round++ {
		for _, nodes := range c.Nodes {
			r, err := throughput.MeasureCost(ctx, c.options(nodes, setup))
			if err != nil {
				return reports, err
			}
			if err := checkKeptUp(r.Result); err != nil {
				return reports, fmt.Errorf("%d nodes: %w; try a lower rate", nodes, err)
			}
			fmt.Fprintf(os.Stderr, "round %d, %d nodes: %.2f ms\n", round, nodes, r.Sum.CPU)
			r.Result.Round = round
			reports = append(reports, r)
		}
	}
	return reports, nil
}

// checkKeptUp returns an error unless the cluster relayed the load that was offered. Costs at different loads
// are not comparable.
func checkKeptUp(got throughput.Result) error {
	if got.Refused > 0 || !got.IsComplete() {
		return fmt.Errorf("%d messages were accepted, %d rejected, %d delivered and %d duplicated", got.Accepted, got.Refused, got.Delivered, got.Copies)
	}
	if got.AcceptRate < 0.9*got.Workload.Rate {
		return fmt.Errorf("only %.0f of %.0f messages per second were accepted", got.AcceptRate, got.Workload.Rate)
	}
	return nil
}

// replicasSetting matches the line with which init gives a large cluster five replicas.
var replicasSetting = regexp.MustCompile(`(?m)^  replicas:.*\n`)

// scaleLimits are counted for every message and login, but never reached.
const scaleLimits = `rates: [{name: accounts, per: client.login, messages: 100000/1h}, {name: guessing, per: client.ip, failed_logins: 10/1h}]`

// options describes the cluster and the load for one cluster size.
func (c *scaleCmd) options(nodes int, setup *throughput.SubmissionSetup) throughput.CostOptions {
	const sessionsPerNode = 4
	o := throughput.CostOptions{
		Cluster:  harness.QuorumtaOptions{Binary: c.Binary, Nodes: nodes},
		Dir:      setup.Dir,
		Workload: throughput.Workload{Size: c.Size, Sessions: sessionsPerNode * nodes, PerConnection: 100, Rate: c.PerShard * float64(nodes)},
		Work:     throughput.Options{Duration: c.Duration, WarmUp: 2 * time.Second, Drain: 30 * time.Second},
		Idle:     c.Idle, NoSyncs: c.NoSyncs, NoAllocations: true,
	}
	if c.Rate > 0 {
		o.Workload.Rate = c.Rate
		o.Workload.Sessions = 50
	}
	if c.Login {
		o.Work.Dial = setup.Dial
	}
	o.Cluster.Edit = func(_ string, config []byte) []byte {
		if c.Login {
			config = harness.AddSettings(setup.Configure(config), scaleLimits)
		}
		return harness.AddSettings(replicasSetting.ReplaceAll(config, nil), fmt.Sprint("cluster.replicas: ", c.Replicas))
	}
	return o
}

// printScale prints each cost per message, for the whole cluster and for the node on which it is highest.
func printScale(reports []throughput.CostReport) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "nodes\tround\taccept/s\tdot p50 ms\tp99\tCPU ms\tbusiest\tsent KB\tbusiest\tsyncs\tbusiest\twritten/byte\tidle % of a core per node\t")
	for _, r := range reports {
		var busiest throughput.NodeCost
		for _, n := range r.Nodes {
			busiest.CPU = max(busiest.CPU, n.CPU)
			busiest.Sent = max(busiest.Sent, n.Sent)
			busiest.Syncs = max(busiest.Syncs, n.Syncs)
		}
		syncs := "-\t-"
		kilobytes := float64(r.Result.Workload.Size) / 1000
		if r.Sum.Syncs > 0 {
			syncs = fmt.Sprintf("%.2f\t%.2f", r.Sum.Syncs, busiest.Syncs)
		}
		// Idle is in milliseconds per second, so a tenth of it is the percentage of a core.
		fmt.Fprintf(w, "%d\t%d\t%.0f\t%.1f\t%.1f\t%.2f\t%.2f\t%.1f\t%.1f\t%s\t%.1f\t%.1f\t\n", len(r.Nodes), r.Result.Round, r.Result.AcceptRate,
			r.Result.Latency.P50, r.Result.Latency.P99, r.Sum.CPU, busiest.CPU, r.Sum.Sent*kilobytes, busiest.Sent*kilobytes, syncs,
			r.Sum.Written, r.Sum.Idle/10/float64(len(r.Nodes)))
	}
	return w.Flush()
}

// drawCPU plots the CPU time per message in the first round.
func (c *scaleCmd) drawCPU(reports []throughput.CostReport) error {
	sum := report.Series{Name: "all nodes", Dots: true}
	each := report.Series{Name: "each node", Dots: true}
	for _, r := range reports {
		if nodes := float64(len(r.Nodes)); r.Result.Round == 1 {
			sum.Points = append(sum.Points, report.Point{X: nodes, Y: r.Sum.CPU})
			each.Points = append(each.Points, report.Point{X: nodes, Y: r.Sum.CPU / nodes})
		}
	}
	return writeChart(c.Out, "cpu", report.LineChart{
		Title: "CPU time per message, " + throughput.FormatSize(int64(c.Size)), XLabel: "nodes", YLabel: "ms", Series: []report.Series{sum, each},
	})
}
