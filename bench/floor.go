package main

import (
	"context"

	"quorumta/bench/floor"
	"quorumta/bench/subject"
)

// floorCmd implements "bench floor".
type floorCmd struct {
	gridFlags
	Held bool `help:"Measure only acceptance, without delivery."`
}

// Run measures the minimal baseline relay of package floor.
func (c *floorCmd) Run(ctx context.Context) error {
	p := c.plan()
	p.Held = c.Held
	p.Kinds = []subject.Kind{floor.Kind(c.Held)}
	return c.compare(ctx, p)
}

// floorNodeCmd runs one process of the baseline relay.
type floorNodeCmd struct {
	SMTP   string   `required:"" name:"smtp"`
	Link   string   `required:""`
	Others []string `required:""`
	Log    string   `required:"" type:"path"`
	Hop    string
}

// Run serves until it is killed.
func (c *floorNodeCmd) Run(ctx context.Context) error {
	return floor.Node{SMTP: c.SMTP, Link: c.Link, Others: c.Others, Log: c.Log, Hop: c.Hop}.Run(ctx)
}
