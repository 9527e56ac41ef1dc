package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"quorumta/bench/faults"
	"quorumta/bench/inject"
	"quorumta/bench/throughput"
)

// wanCmd implements "bench far".
type wanCmd struct {
	clusterFlags
	gridFlags
	Delays       []time.Duration `help:"One-way latencies between nodes to measure." default:"0,1ms,5ms,20ms,50ms"`
	RateFraction float64         `help:"After the full-speed run, offer this fraction (such as 0.7) of the relay rate at the lowest latency; 0 skips this." default:"0" name:"share"`
}

// Run measures end-to-end relaying with added latency between the nodes.
func (c *wanCmd) Run(ctx context.Context) (err error) {
	if len(c.Nodes) != 1 || len(c.Delays) == 0 {
		return errors.New("specify one cluster size and at least one delay, as in --nodes 3 --delays 0,20ms")
	}
	wan, err := faults.NewWAN(ctx, c.Nodes[0])
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, wan.Close()) }()
	p := c.plan()
	p.Hop.Listen = wan.HopAddress()
	delays := map[string]time.Duration{}
	for _, d := range c.Delays {
		k := wan.Kind(d.String(), inject.LinkShape{Delay: d, Ordered: true}, c.options(c.Nodes[0]))
		delays[k.Name] = d
		p.Kinds = append(p.Kinds, k)
	}
	p.FollowUpShare = c.RateFraction
	p.Reference = slices.Min(c.Delays).String()
	return c.compareWithTable(ctx, func(r throughput.Report) error { return faults.PrintWANResults(os.Stdout, r.Medians, delays) }, p)
}
