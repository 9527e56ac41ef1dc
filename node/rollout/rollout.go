// Package rollout distributes one shared configuration to all nodes of a cluster.
//
// A push is validated on each node together with that node's own settings, and then stored as an item of the
// cluster map. Every node that sees the item replaces the shared part of its file and reloads, so the file
// always shows what the node runs. A manual edit is reported in the cluster status and is overwritten only by
// the next push.
package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/jsoncall"
	"quorumta/internal/admin/api"
	"quorumta/internal/config/scope"
	"quorumta/internal/system/atomicfile"
)

const (
	// configItem is the item name of configurations, and retainedConfigs is how many are retained.
	configItem      = "configuration"
	retainedConfigs = 10
	// appliedFile, in the data directory, records the last configuration applied.
	takenFile = "configuration.json"
	// Retries back off exponentially from firstPause to longestPause.
	firstPause   = 5 * time.Second
	longestPause = 5 * time.Minute
)

// Options configures a Rollout. All fields are required.
type Options struct {
	Node *cluster.Node
	// File is the configuration file, and Data the data directory.
	File, Data string
	// Check validates a file as the check command does.
	Check func(ctx context.Context, path string) Findings
	// Reload reloads the file. After an error the node keeps the old configuration.
	Reload func(ctx context.Context) error
	// Foretell replays recent mail through a shared configuration. TakenBack is called on an automatic
	// rollback.
	Foretell  func(ctx context.Context, text []byte) (*api.Forecast, error)
	TakenBack func(ctx context.Context, number uint64, why string)
	Now       func() time.Time
	Log       *slog.Logger
}

// Findings are the result of validating a file.
type Findings struct {
	// Said is the output of the check command.
	Said string
	// Wrong is set if the file has errors.
	Wrong bool
	// Stops explains why the file would stop all mail that currently flows, or is "".
	Stops string
}

// Rollout is one node's part in configuration pushes. It is safe for concurrent use.
type Rollout struct {
	o       Options
	writing sync.Mutex // held while the file or a temporary copy is written
	counts  counts

	mu      sync.Mutex // guards the rest
	runs    string     // digest of the running configuration
	restart []string   // changed keys that need a restart
	failed  error      // why the newest push could not be applied
	file    fileStamp
}

// New returns a Rollout and registers its RPCs. runs is the digest of the loaded configuration.
func New(o Options, runs string) *Rollout {
	r := &Rollout{o: o, runs: runs}
	o.Node.Handle(methodCheck, jsoncall.Handler(r.checkLocally))
	o.Node.Handle(methodState, jsoncall.Handler(func(context.Context, struct{}) (stateResponse, error) { return r.state(), nil }))
	o.Node.Handle(methodCounts, jsoncall.Handler(r.counts.recent))
	return r
}

// Runs records the digest of the running configuration and the changed keys that need a restart.
func (r *Rollout) Runs(digest string, restart []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.runs, r.restart = digest, restart
}

// Run applies pushed configurations and performs rollbacks until ctx ends.
func (r *Rollout) Run(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { r.runRollbackWatcher(ctx) })
	pause := firstPause
	for {
		changed := r.o.Node.MapChanged()
		newest := r.o.Node.Map().Newest(configItem)
		err := r.apply(ctx, newest)
		if ctx.Err() != nil {
			return nil
		}
		r.mu.Lock()
		again := r.failed != nil && err != nil && r.failed.Error() == err.Error()
		r.failed = err
		r.mu.Unlock()
		var retry <-chan time.Time
		if err != nil {
			if !again {
				r.o.Log.Error("failed to apply the pushed configuration; keeping the current one and retrying",
					"number", newest.Number, "error", err)
			}
			retry, pause = time.After(pause), min(2*pause, longestPause)
		} else {
			pause = firstPause
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
			return nil
		}
	}
}

// appliedRecord is the content of appliedFile.
type appliedRecord struct {
	Number uint64 `json:"number"`
	Hash   []byte `json:"hash"`
	// Digest is the file's shared part at that time. A different one now indicates a manual edit.
	Digest string `json:"digest"`
}

// apply writes and loads the configuration x, unless it has already been applied.
func (r *Rollout) apply(ctx context.Context, x cluster.Item) error {
	last := r.lastApplied()
	if x.Number == 0 || last.Number == x.Number && string(last.Hash) == string(x.Hash) {
		return nil
	}
	content, err := r.o.Node.Content(ctx, x)
	if err != nil {
		return err
	}
	text, err := decompress(content)
	if err != nil {
		return err
	}
	shared, err := scope.Parse(text)
	if err != nil {
		return err
	}
	if err := r.writeAndReload(ctx, shared, last, provenance(x)); err != nil {
		return err
	}
	note, err := json.Marshal(appliedRecord{x.Number, x.Hash, shared.Digest})
	if err == nil {
		err = atomicfile.Replace(filepath.Join(r.o.Data, takenFile), note)
	}
	if err != nil {
		return fmt.Errorf("cannot record which configuration the node has applied: %w", err)
	}
	r.o.Log.Info("applied the pushed configuration", "number", x.Number, "by", x.By)
	return nil
}

// provenance returns the comment that says where a file's shared part came from.
func provenance(x cluster.Item) string {
	return fmt.Sprintf("as the cluster has it: configuration %d, pushed on %s by %s", x.Number, time.Unix(x.At, 0).UTC().Format(time.DateTime), sanitizeWord(x.By))
}

// lastApplied reads appliedFile. If it is missing or unreadable it returns the zero value, so the newest push
// is applied again.
func (r *Rollout) lastApplied() (t appliedRecord) {
	text, err := os.ReadFile(filepath.Join(r.o.Data, takenFile))
	if errors.Is(err, fs.ErrNotExist) {
		return t
	}
	if err == nil {
		err = json.Unmarshal(text, &t)
	}
	if err != nil {
		r.o.Log.Warn("cannot read which configuration was last applied; applying the latest one again", "error", err)
		return appliedRecord{}
	}
	return t
}

// writeAndReload replaces the shared part of the node's file and reloads, restoring the file if that fails. A
// manually edited file is first saved with the suffix ".before".
func (r *Rollout) writeAndReload(ctx context.Context, shared scope.Part, last appliedRecord, from string) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	before, err := os.ReadFile(r.o.File)
	if err != nil {
		return fmt.Errorf("cannot read the configuration file: %w", err)
	}
	node, now, err := scope.Read(r.o.File)
	if err != nil {
		return err
	}
	if now.Digest != shared.Digest {
		if now.Digest != last.Digest {
			if err := replaceFile(r.o.File, r.o.File+".before", before); err != nil {
				return fmt.Errorf("cannot save a copy of the previous configuration file: %w", err)
			}
		}
		text, _ := scope.Merge(node, shared, from)
		if err := replaceFile(r.o.File, r.o.File, text); err != nil {
			return fmt.Errorf("cannot write the configuration file: %w", err)
		}
	}
	if r.runningDigest() == shared.Digest {
		return nil
	}
	if err := r.o.Reload(ctx); err != nil {
		return errors.Join(err, replaceFile(r.o.File, r.o.File, before))
	}
	return nil
}

// Differs reports whether the running configuration differs from the latest push.
func (r *Rollout) Differs() bool {
	newest := r.o.Node.Map().Newest(configItem)
	return newest.Number != 0 && newest.Label != r.runningDigest()
}

// runningDigest returns the digest of the running configuration.
func (r *Rollout) runningDigest() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.runs
}
