// Package rollout gives all nodes of a cluster one configuration.
//
// What all nodes share is pushed: it is read over on each node, beside what that node has of its
// own, and then kept by the cluster as an item of its map. Every node that sees the item writes
// it into its file, in the place of what the file shared before, and reloads. So the file is
// always what the node runs, and whoever changes it by hand is told of by the cluster's status,
// and overruled by the next push alone.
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
	"quorumta/node/keys/durable"
)

const (
	// item is the name under which the cluster keeps configurations, kept how many.
	item = "configuration"
	kept = 10
	// takenFile is where, in the data directory, a node notes which one it took last.
	takenFile = "configuration.json"
	// After a failure a node tries again after firstPause, and each time after twice as
	// long, up to longestPause.
	firstPause   = 5 * time.Second
	longestPause = 5 * time.Minute
)

// Options say what a rollout works with; every field is needed.
type Options struct {
	Node *cluster.Node
	// File is the node's configuration, Data its data directory.
	File, Data string
	// Check reads a file over as the command does.
	Check func(ctx context.Context, path string) Findings
	// Reload has the node read its file again, and fails where it goes on with the old one.
	Reload func(ctx context.Context) error
	// Foretell plays the last mail through a shared part. TakenBack is told of a push that was.
	Foretell  func(ctx context.Context, text []byte) (*api.Forecast, error)
	TakenBack func(ctx context.Context, number uint64, why string)
	Now       func() time.Time
	Log       *slog.Logger
}

// Findings are what is found when a file is read over.
type Findings struct {
	// Said is what the command check says, a line each.
	Said string
	// Wrong: the node would not run with it.
	Wrong bool
	// Stops says why all mail would stop with it, which now flows; "" where it would not.
	Stops string
}

// Rollout is a node's part. Its methods are safe for concurrent use.
type Rollout struct {
	o       Options
	writing sync.Mutex // held while the file, or one beside it, is written
	counts  counts

	mu      sync.Mutex // guards the rest
	runs    string     // digest of what the node runs
	restart []string   // keys whose change takes a restart
	failed  error      // why the newest configuration is not taken
	file    looked
}

// New makes a node's part; runs is the digest of the configuration that it has read.
func New(o Options, runs string) *Rollout {
	r := &Rollout{o: o, runs: runs}
	o.Node.Handle(methodCheck, jsoncall.Handler(r.checkHere))
	o.Node.Handle(methodState, jsoncall.Handler(func(context.Context, struct{}) (running, error) { return r.state(), nil }))
	o.Node.Handle(methodCounts, jsoncall.Handler(r.counts.of))
	return r
}

// Runs notes what the node runs from now on, and which keys take effect with a restart.
func (r *Rollout) Runs(digest string, restart []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.runs, r.restart = digest, restart
}

// Run takes each configuration that is pushed, until ctx ends.
func (r *Rollout) Run(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { r.watch(ctx) })
	pause := firstPause
	for {
		changed := r.o.Node.MapChanged()
		newest := r.o.Node.Map().Newest(item)
		err := r.take(ctx, newest)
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

// taken is what takenFile holds.
type taken struct {
	Number uint64 `json:"number"`
	Hash   []byte `json:"hash"`
	// Digest is what the file shared then: if it has another by now, somebody else changed it.
	Digest string `json:"digest"`
}

// take has the node run an item, unless it was taken before.
func (r *Rollout) take(ctx context.Context, x cluster.Item) error {
	last := r.last()
	if x.Number == 0 || last.Number == x.Number && string(last.Hash) == string(x.Hash) {
		return nil
	}
	content, err := r.o.Node.Content(ctx, x)
	if err != nil {
		return err
	}
	text, err := unpack(content)
	if err != nil {
		return err
	}
	shared, err := scope.Parse(text)
	if err != nil {
		return err
	}
	if err := r.write(ctx, shared, last, source(x)); err != nil {
		return err
	}
	note, err := json.Marshal(taken{x.Number, x.Hash, shared.Digest})
	if err == nil {
		err = durable.Replace(filepath.Join(r.o.Data, takenFile), note)
	}
	if err != nil {
		return fmt.Errorf("cannot record which configuration the node has applied: %w", err)
	}
	r.o.Log.Info("applied the pushed configuration", "number", x.Number, "by", x.By)
	return nil
}

// source says in a file where its shared part is from.
func source(x cluster.Item) string {
	return fmt.Sprintf("as the cluster has it: configuration %d, pushed on %s by %s", x.Number, time.Unix(x.At, 0).UTC().Format(time.DateTime), oneWord(x.By))
}

// last is what the node took last; the zero value where it never did, or where that cannot be
// read: then it takes the newest once more.
func (r *Rollout) last() (t taken) {
	text, err := os.ReadFile(filepath.Join(r.o.Data, takenFile))
	if errors.Is(err, fs.ErrNotExist) {
		return t
	}
	if err == nil {
		err = json.Unmarshal(text, &t)
	}
	if err != nil {
		r.o.Log.Warn("cannot read which configuration was last applied; applying the latest one again", "error", err)
		return taken{}
	}
	return t
}

// write puts the shared part into the node's file, and has it read again. If the node cannot run
// with it, the file is as before. A file that no push has written is kept beside it.
func (r *Rollout) write(ctx context.Context, shared scope.Part, last taken, from string) error {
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
			if err := replace(r.o.File, r.o.File+".before", before); err != nil {
				return fmt.Errorf("cannot save a copy of the previous configuration file: %w", err)
			}
		}
		text, _ := scope.Merge(node, shared, from)
		if err := replace(r.o.File, r.o.File, text); err != nil {
			return fmt.Errorf("cannot write the configuration file: %w", err)
		}
	}
	if r.running() == shared.Digest {
		return nil
	}
	if err := r.o.Reload(ctx); err != nil {
		return errors.Join(err, replace(r.o.File, r.o.File, before))
	}
	return nil
}

// Differs reports whether the node runs another configuration than the last that was pushed.
func (r *Rollout) Differs() bool {
	newest := r.o.Node.Map().Newest(item)
	return newest.Number != 0 && newest.Label != r.running()
}

func (r *Rollout) running() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.runs
}
