package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
)

// webUICmd implements "bench view".
type webUICmd struct {
	Binary   string        `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes    int           `help:"Number of nodes in the cluster." default:"3"`
	Size     int           `help:"Message size in bytes." default:"10000"`
	Sessions int           `help:"Number of sessions that send at full speed; 0 means no load." default:"50"`
	WarmUp   time.Duration `help:"Duration of the load before the first page is requested." default:"10s" name:"warm"`
	Rounds   int           `help:"Number of times each page is requested." default:"100"`
	Pages    []string      `help:"Paths of the pages to request." default:"/,/messages?q=sink.example,/sites,/cluster"`
	Dir      string        `help:"Directory for data." type:"path"`
}

// Run measures web UI response times under load.
func (c *webUICmd) Run(ctx context.Context) error {
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return err
	}
	defer remove()
	t, err := harness.StartTrial(ctx, harness.TrialOptions{
		Binary: c.Binary, Dir: dir, Nodes: c.Nodes, Trust: harness.LoopbackNetwork, Edit: func(_ string, config []byte) []byte {
			return harness.EnableWebUI(config)
		},
	})
	if err != nil {
		return err
	}
	defer t.Close()
	loadCtx, cancel := context.WithCancel(ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	var rate float64
	if c.Sessions > 0 {
		sending.Go(func() {
			r, err := t.Load(loadCtx, load.Options{Sessions: c.Sessions, Size: c.Size})
			if err == nil {
				rate = r.Rate
			}
		})
		select {
		case <-time.After(c.WarmUp):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := c.measurePages(ctx, t.Cluster.Nodes); err != nil {
		return err
	}
	cancel()
	sending.Wait()
	fmt.Printf("under a load of %.0f messages/s\n", rate)
	return nil
}

// measurePages logs in at each node, requests each page repeatedly from the nodes in turn, and prints the
// response times.
func (c *webUICmd) measurePages(ctx context.Context, nodes []*harness.Node) error {
	var browsers []*harness.Browser
	for _, n := range nodes {
		b, err := n.LogIn(ctx)
		if err != nil {
			return err
		}
		browsers = append(browsers, b)
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "page\tbytes\tincomplete\tmedian ms\tp95 ms\tworst ms\t")
	for _, page := range c.Pages {
		var latencies []time.Duration
		size := 0
		incomplete := 0
		for n := range c.Rounds {
			start := time.Now()
			text, err := browsers[n%len(nodes)].Get(ctx, page)
			if err != nil {
				return err
			}
			latencies = append(latencies, time.Since(start))
			size = max(size, len(text))
			// The page shows this placeholder until the queue has been counted.
			if strings.Contains(text, "Counting queued mail") {
				incomplete++
			}
			time.Sleep(50 * time.Millisecond) // pause like a human user
		}
		slices.Sort(latencies)
		ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
		fmt.Fprintf(w, "%s\t%d\t%d\t%.0f\t%.0f\t%.0f\t\n",
			page, size, incomplete, ms(latencies[len(latencies)/2]), ms(latencies[len(latencies)*95/100]), ms(latencies[len(latencies)-1]))
	}
	return w.Flush()
}
