package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/report"
	"quorumta/bench/scale"
)

// A node has finished indexing and compacting when it uses less than idleCPU within idlePeriod.
const (
	idlePeriod = 3 * time.Second
	idleCPU    = idlePeriod / 10
)

// historySizeCmd implements "bench history-size".
type historySizeCmd struct {
	Binary   string `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Messages int    `help:"Number of completed messages." default:"1000000"`
	Dir      string `help:"Directory for data." type:"path"`
	Out      string `help:"Path prefix for the JSON report: NAME.json." placeholder:"NAME" type:"path"`
}

// Run restores a generated history on one node, and measures the disk space of the history and its index.
func (c *historySizeCmd) Run(ctx context.Context) error {
	if c.Messages < 1 {
		return errors.New("--messages must be at least 1")
	}
	record, err := harness.NewProvenance(ctx, c.Binary)
	if err != nil {
		return err
	}
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return err
	}
	defer remove()
	data, err := c.buildDataDir(ctx, dir)
	if err != nil {
		return err
	}
	record.Finish()
	report := report.HistorySize{
		Provenance:   record,
		Messages:     c.Messages,
		HistoryBytes: tableBytes(filepath.Join(data, "state")),
		IndexBytes:   tableBytes(filepath.Join(data, "index")),
	}
	if report.HistoryBytes == 0 || report.IndexBytes == 0 {
		return errors.New("the node wrote no history or no index to its tables; use more --messages")
	}
	fmt.Printf("bytes per message: %d of history, %d of search index\n", report.HistoryBytes/int64(c.Messages), report.IndexBytes/int64(c.Messages))
	return writeReport(c.Out, report)
}

// buildDataDir returns the data directory of a stopped node that has restored and indexed the history.
func (c *historySizeCmd) buildDataDir(ctx context.Context, dir string) (string, error) {
	backup := historyCmd{File: filepath.Join(dir, "backup"), Messages: c.Messages, Shards: 3, MaxAge: 72 * time.Hour}
	if err := backup.Run(ctx); err != nil {
		return "", err
	}
	t, err := harness.StartTrial(ctx, harness.TrialOptions{
		Binary: c.Binary, Dir: filepath.Join(dir, "cluster"), Nodes: 1, Trust: harness.LoopbackNetwork, Backup: backup.File,
	})
	if err != nil {
		return "", err
	}
	defer t.Close()
	node := t.Cluster.Nodes[0]
	if err := waitIdle(ctx, node); err != nil {
		return "", err
	}
	if err := scale.WaitIndexed(ctx, t.Cluster.Nodes); err != nil {
		return "", err
	}
	return filepath.Join(filepath.Dir(node.Config), "data"), node.Stop(ctx)
}

// waitIdle waits until a node has finished its background work.
func waitIdle(ctx context.Context, node *harness.Node) error {
	before := -idleCPU
	return harness.WaitFor(ctx, "the node to become idle", idlePeriod, func() (bool, error) {
		total, err := node.CPU()
		used := total - before
		before = total
		return used < idleCPU, err
	})
}

// tableBytes returns the size of a store without its write-ahead logs, which do not grow with the history.
func tableBytes(dir string) (sum int64) {
	for _, pattern := range []string{"*.sst", "*.blob"} {
		files, _ := filepath.Glob(filepath.Join(dir, pattern)) // the pattern is valid
		for _, file := range files {
			sum += harness.DiskUsage(file)
		}
	}
	return sum
}
