package main

import (
	"context"

	"quorumta/bench/floor"
)

// relayCmd implements "bench relay".
type relayCmd struct {
	clusterFlags
	gridFlags
	Floor bool `help:"Also measure a minimal relay with the same durability (three synced logs and nothing else), and show the results relative to it."`
}

// Run measures clusters end to end.
func (c *relayCmd) Run(ctx context.Context) error {
	p := c.plan()
	p.Kinds = c.kinds()
	if !c.Floor {
		return c.compare(ctx, p)
	}
	p.Kinds = append(p.Kinds, floor.Kind(false))
	return c.compare(ctx, p, "floor")
}
