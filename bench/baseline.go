package main

import (
	"context"

	"quorumta/bench/throughput"
)

// baselineNodeCmd runs one process of the baseline relay.
type baselineNodeCmd struct {
	SMTP   string   `required:"" name:"smtp"`
	Link   string   `required:""`
	Others []string `required:""`
	Log    string   `required:"" type:"path"`
	Hop    string
}

// Run serves until it is killed.
func (c *baselineNodeCmd) Run(ctx context.Context) error {
	return throughput.BaselineNode{SMTP: c.SMTP, Link: c.Link, Others: c.Others, Log: c.Log, Hop: c.Hop}.Run(ctx)
}
