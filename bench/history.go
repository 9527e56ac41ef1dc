package main

import (
	"context"
	"time"

	"quorumta/bench/history"
)

// historyCmd implements "bench history".
type historyCmd struct {
	File     string        `arg:"" help:"Backup file to write."`
	Messages int           `help:"Number of completed messages." default:"1000000"`
	Shards   int           `help:"Number of shards to spread the messages over." default:"3"`
	MaxAge   time.Duration `help:"Age of the oldest message." default:"72h" name:"for"`
}

// Run writes a backup that contains the history of the requested number of relayed messages.
func (c *historyCmd) Run(ctx context.Context) error {
	now := time.Now()
	return history.Write(ctx, c.File, history.Options{Messages: c.Messages, Shards: c.Shards, From: now.Add(-c.MaxAge), Until: now})
}
