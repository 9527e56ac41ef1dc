package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/scale"
)

// searchCmd implements "bench search".
type searchCmd struct {
	Binary       string  `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes        int     `help:"Number of nodes in the cluster." default:"3"`
	Backup       string  `help:"Backup written by bench history, restored as the cluster's history." type:"existingfile"`
	Count        int64   `help:"Number of messages to relay before the searches start." default:"1000000"`
	Size         int     `help:"Message size in bytes." default:"1000"`
	Sessions     int     `help:"Number of SMTP sessions." default:"50"`
	RateFraction float64 `help:"Rate of new mail during the searches, as a fraction of the rate at which those messages were relayed." default:"0.5" name:"share"`
	Rounds       int     `help:"Number of times each search is run." default:"15"`
	Dir          string  `help:"Directory for data." type:"path"`
	ClusterDir   string  `help:"Directory of a running cluster, as written by init. Only the searches are run, against that cluster." type:"existingdir" name:"running"`
}

// Run builds a message history and measures searches in it.
func (c *searchCmd) Run(ctx context.Context) error {
	if c.ClusterDir != "" {
		nodes, err := harness.RunningNodes(c.Binary, c.ClusterDir)
		if err != nil {
			return err
		}
		return c.search(ctx, nodes, func() {})
	}
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return err
	}
	defer remove()
	start := time.Now()
	t, err := harness.StartTrial(ctx, harness.TrialOptions{Binary: c.Binary, Dir: dir, Nodes: c.Nodes, Trust: harness.LoopbackNetwork, Backup: c.Backup})
	if err != nil {
		return err
	}
	defer t.Close()
	if c.Backup != "" {
		fmt.Printf("the backup was restored after %.0f s\n", time.Since(start).Seconds())
	}
	r, err := t.Load(ctx, load.Options{Sessions: c.Sessions, Count: c.Count, Size: c.Size})
	if err != nil {
		return err
	}
	if err := t.WaitEmpty(ctx); err != nil {
		return err
	}
	fmt.Printf("%d messages were relayed at %.0f/s\n", r.Acknowledged, r.Rate)
	if r.Acknowledged == 0 {
		return errors.New("no messages were relayed, so there is no baseline rate")
	}
	loadCtx, cancel := context.WithCancel(ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	return c.search(ctx, t.Cluster.Nodes, func() {
		if c.RateFraction > 0 {
			sending.Go(func() {
				_, _ = t.Load(loadCtx, load.Options{Sessions: c.Sessions, Size: c.Size, Rate: r.Rate * c.RateFraction})
			})
		}
	})
}

// search waits for the nodes' indexes, calls send to start background load, and measures the searches.
func (c *searchCmd) search(ctx context.Context, nodes []*harness.Node, send func()) error {
	start := time.Now()
	if err := scale.WaitIndexed(ctx, nodes); err != nil {
		return err
	}
	fmt.Printf("all nodes built their indexes after %.0f s\n", time.Since(start).Seconds())
	known, err := scale.SampleMessages(ctx, nodes, c.Rounds)
	if err != nil {
		return err
	}
	send()
	return scale.MeasureSearches(ctx, nodes, known, os.Stdout)
}
