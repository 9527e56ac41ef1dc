package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"quorumta/bench/measure"
	"quorumta/bench/report"
	"quorumta/bench/scale"
	"quorumta/bench/throughput"
)

// depthCmd implements "bench depth".
type depthCmd struct {
	Binary        string        `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes         int           `help:"Number of nodes in the cluster." default:"3"`
	Config        []string      `help:"Setting to add to each configuration: \"SECTION.KEY: VALUE\", or a line to append. Repeatable." sep:"none"`
	Levels        []int64       `help:"Queue sizes to measure, in ascending order." default:"1000,10000,100000,1000000"`
	MaxSentBySMTP int64         `help:"Largest queue to fill by SMTP; larger queues are restored from a generated backup." default:"5000" name:"sent"`
	Deferred      bool          `help:"Restore messages as deferred for hours. By default they are due for an unreachable destination, like those sent by SMTP."`
	Size          int           `help:"Size of a queued message in bytes." default:"1000"`
	FillSessions  int           `help:"Number of sessions that fill the queue." default:"200" name:"bulk"`
	NewSize       int           `help:"Size of a new message in bytes." default:"10000"`
	Sessions      int           `help:"Number of sessions that send new mail." default:"50"`
	Duration      time.Duration `help:"Duration of the load at each queue size." default:"20s" name:"for"`
	Dir           string        `help:"Directory for data." type:"path"`
	Out           string        `help:"Path prefix for the JSON report and plots: NAME.json and NAME-….svg." type:"path"`
}

// depthReport is the JSON output of "bench depth".
type depthReport struct {
	Command string       `json:"command"`
	Started time.Time    `json:"started"`
	Machine measure.Host `json:"machine"`
	scale.DepthReport
}

// Run fills the queue to each depth in c.Levels and measures the throughput of new mail. It prints a table and writes
// the report and a chart to c.Out, even if only some depths were measured.
func (c *depthCmd) Run(ctx context.Context) error {
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return err
	}
	defer remove()
	result := depthReport{Command: strings.Join(os.Args[1:], " "), Started: time.Now().UTC(), Machine: measure.ThisHost()}
	result.DepthReport, err = scale.MeasureDepth(ctx, scale.DepthOptions{
		Cluster: clusterFlags{Binary: c.Binary, Config: c.Config}.options(c.Nodes), Dir: dir,
		Levels: c.Levels, Sent: c.MaxSentBySMTP, Deferred: c.Deferred, Size: c.Size, Sessions: c.FillSessions,
		Workload: throughput.Workload{Size: c.NewSize, Sessions: c.Sessions, PerConnection: 100},
		Work:     throughput.Options{Duration: c.Duration, WarmUp: 2 * time.Second},
		Logf:     func(line string) { fmt.Fprintln(os.Stderr, line) },
	})
	if len(result.Levels) == 0 {
		return err
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "queued\tmethod\tfilled/s\taccept/s\tvs. empty\trelay/s\tvs. empty\tdot p50 ms\tp99\tcount s\tlist s\tmemory MB\tdisk MB\t")
	emptyQueueResult := result.Levels[0].Result
	accept := report.Series{Name: "accepted/s", Dots: true}
	relay := report.Series{Name: "relayed/s", Dots: true}
	for _, l := range result.Levels {
		r := l.Result
		fmt.Fprintf(w, "%d\t%s\t%.0f\t%.0f\t%.0f %%\t%.0f\t%.0f %%\t%.1f\t%.1f\t%.2f\t%.2f\t%d\t%d\t\n", l.Queued, l.FillMethod, l.FillRate,
			r.AcceptRate, 100*r.AcceptRate/emptyQueueResult.AcceptRate, r.RelayRate, 100*r.RelayRate/emptyQueueResult.RelayRate,
			r.Latency.P50, r.Latency.P99, l.CountSeconds, l.ListSeconds, l.Memory/megabyte, l.Disk/megabyte)
		if l.Queued > 0 {
			accept.Points = append(accept.Points, report.Point{X: float64(l.Queued), Y: r.AcceptRate})
			relay.Points = append(relay.Points, report.Point{X: float64(l.Queued), Y: r.RelayRate})
		}
	}
	return errors.Join(err, w.Flush(), writeReport(c.Out, result), writeChart(c.Out, "rate", report.LineChart{
		Title: "Throughput of new mail by queue size", XLabel: "messages queued", YLabel: "messages/s", LogX: true,
		Series: []report.Series{accept, relay},
	}))
}
