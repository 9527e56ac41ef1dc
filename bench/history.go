package main

import (
	"context"
	"time"

	"quorumta/bench/history"
)

// historyCmd implements "bench history".
type historyCmd struct {
	File     string        `arg:"" help:"The backup that is written."`
	Messages int           `help:"Messages that have ended." default:"1000000"`
	Shards   int           `help:"Shards that they are divided among." default:"3"`
	For      time.Duration `help:"How long ago the first was accepted." default:"72h"`
}

// Run writes a backup that contains the history of the requested number of relayed messages.
func (c *historyCmd) Run(ctx context.Context) error {
	now := time.Now()
	return history.Write(ctx, c.File, history.Options{Messages: c.Messages, Shards: c.Shards, From: now.Add(-c.For), Until: now})
}
