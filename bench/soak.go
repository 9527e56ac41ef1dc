package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/alecthomas/kong"

	"quorumta/bench/harness"
	"quorumta/bench/soak"
)

// soakCmd implements both modes of "bench soak".
type soakCmd struct {
	soak.Command
	NoRestarts bool  `help:"Check for leaks instead: send one node each message on its own connection, as fast as possible and amid reloads, with the memory limit of a 1 GB machine."`
	Messages   int64 `help:"Number of messages, with --no-restarts." default:"2000000"`
	Size       int   `help:"Message size in bytes, with --no-restarts." default:"2000"`
}

// checkFlags rejects the flags of the other mode.
func (c *soakCmd) checkFlags(k *kong.Context) error {
	unused := []string{"messages", "size"}
	problem := "requires --no-restarts"
	if c.NoRestarts {
		unused = []string{"rate", "for", "every", "down", "idle-shard", "log-keep-mb", "seed"}
		problem = "cannot be combined with --no-restarts"
	}
	for _, given := range k.Path {
		if given.Flag != nil && slices.Contains(unused, given.Flag.Name) {
			return fmt.Errorf("--%s %s", given.Flag.Name, problem)
		}
	}
	return nil
}

// Run runs the selected mode and prints its report.
func (c *soakCmd) Run(ctx context.Context, k *kong.Context) error {
	if err := c.checkFlags(k); err != nil {
		return err
	}
	if !c.NoRestarts {
		return c.Command.Run(ctx)
	}
	record, err := harness.NewProvenance(ctx, c.Binary)
	if err != nil {
		return err
	}
	o := soak.UptimeOptions{
		Binary: c.Binary, Dir: c.Dir, Nodes: c.Nodes, Messages: c.Messages, SizeBytes: c.Size, Sessions: c.Sessions,
		Drain: c.DrainTimeout, Progress: os.Stderr,
	}
	if o.Dir == "" {
		dir, remove, err := makeWorkDir("")
		if err != nil {
			return err
		}
		defer remove()
		o.Dir = dir
	}
	report, err := soak.RunUptime(ctx, o)
	if err != nil {
		return err
	}
	record.Finish()
	report.Provenance = record
	return errors.Join(report.Print(os.Stdout), c.save(report), report.Check())
}

// save writes the report to the file of --json, if any.
func (c *soakCmd) save(report soak.UptimeReport) error {
	if c.JSON == "" {
		return nil
	}
	text, err := json.MarshalIndent(report, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(c.JSON, append(text, '\n'), 0o644)
}
