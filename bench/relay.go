package main

import (
	"context"

	"quorumta/bench/floor"
	"quorumta/bench/work"
)

// relayCmd implements "bench relay".
type relayCmd struct {
	clusterFlags
	gridFlags
	Floor bool `help:"Also measure the minimal relay (see bench floor) and show the results relative to it."`
}

// Run measures clusters end to end.
func (c *relayCmd) Run(ctx context.Context) error {
	p := c.plan()
	p.Kinds = c.kinds()
	return c.compareFloor(ctx, p, c.Floor)
}

// acceptCmd implements "bench accept".
type acceptCmd struct {
	clusterFlags
	gridFlags
	Floor bool `help:"Also measure the minimal relay (see bench floor) and show the results relative to it."`
}

// Run measures how fast clusters accept mail while none is delivered.
func (c *acceptCmd) Run(ctx context.Context) error {
	p := c.plan()
	p.Kinds = c.kinds()
	p.Held = true
	return c.compareFloor(ctx, p, c.Floor)
}

// compareFloor runs a plan and, if with is true, adds the baseline relay for comparison.
func (f gridFlags) compareFloor(ctx context.Context, p work.Plan, with bool) error {
	if !with {
		return f.compare(ctx, p)
	}
	p.Kinds = append(p.Kinds, floor.Kind(p.Held))
	return f.compare(ctx, p, "floor")
}
