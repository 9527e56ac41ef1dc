package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"quorumta/bench/load"
	"quorumta/bench/lookup"
	"quorumta/bench/proc"
	"quorumta/bench/trial"
)

// searchCmd implements "bench search".
type searchCmd struct {
	Binary   string  `help:"The program: go build -o quorumta ./cmd/quorumta." required:"" type:"existingfile"`
	Nodes    int     `help:"Nodes of the cluster." default:"3"`
	Backup   string  `help:"What the cluster has relayed before: a backup that bench history has written." type:"existingfile"`
	Count    int64   `help:"Messages that are relayed before anybody searches." default:"1000000"`
	Size     int     `help:"Bytes of each." default:"1000"`
	Sessions int     `help:"Sessions." default:"50"`
	Share    float64 `help:"New mail beside the searches, as a share of the rate at which those messages were relayed." default:"0.5"`
	Rounds   int     `help:"How often each search is made." default:"15"`
	Dir      string  `help:"Data goes below this." type:"path"`
	Running  string  `help:"Folder of a cluster that runs already, as init wrote it: searches are made there, and nothing else." type:"existingdir"`
}

// Run builds a message history and measures searches in it.
func (c *searchCmd) Run(ctx context.Context) error {
	if c.Running != "" {
		nodes, err := proc.Running(c.Binary, c.Running)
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
	began := time.Now()
	t, err := trial.Start(ctx, trial.Options{Binary: c.Binary, Dir: dir, Nodes: c.Nodes, Backup: c.Backup})
	if err != nil {
		return err
	}
	defer t.Close()
	if c.Backup != "" {
		fmt.Printf("the backup was restored after %.0f s\n", time.Since(began).Seconds())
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
		return errors.New("none was: there is nothing to go by")
	}
	beside, cancel := context.WithCancel(ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	return c.search(ctx, t.Cluster.Nodes, func() {
		if c.Share > 0 {
			sending.Go(func() {
				_, _ = t.Load(beside, load.Options{Sessions: c.Sessions, Size: c.Size, Rate: r.Rate * c.Share})
			})
		}
	})
}

// search waits for the nodes' indexes, calls send to start background load, and measures the searches.
func (c *searchCmd) search(ctx context.Context, nodes []*proc.Node, send func()) error {
	began := time.Now()
	if err := lookup.Ready(ctx, nodes); err != nil {
		return err
	}
	fmt.Printf("all nodes have their indexes after %.0f s\n", time.Since(began).Seconds())
	known, err := lookup.Sample(ctx, nodes, c.Rounds)
	if err != nil {
		return err
	}
	send()
	return lookup.Measure(ctx, nodes, known, os.Stdout)
}
