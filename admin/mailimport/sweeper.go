package mailimport

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/store"
)

// recoveredDir is the subdirectory in which "quorumta recover" leaves the old data.
const recoveredDir = "before-recover"

// Sources returns the directories that hold mail in a data directory: itself, the replicas that were set aside,
// and the data from before a recovery.
func Sources(path string) (dirs []string, err error) {
	if _, err := os.Stat(path); err != nil {
		return nil, err
	}
	if isDataDir(path) || hasFallbackMail(path) {
		dirs = append(dirs, path)
	}
	for _, parent := range []string{path, filepath.Join(path, store.AsideDir)} {
		aside, err := setAsideReplicas(parent)
		if err != nil {
			return nil, err
		}
		dirs = append(dirs, aside...)
	}
	old, err := Sources(filepath.Join(path, recoveredDir))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return append(dirs, old...), err
}

// setAsideReplicas returns the replicas that were set aside in a directory, which need not exist.
func setAsideReplicas(parent string) (dirs []string, err error) {
	entries, err := os.ReadDir(parent)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if e.IsDir() && strings.HasPrefix(e.Name(), store.AsidePrefix) {
			dirs = append(dirs, filepath.Join(parent, e.Name()))
		}
	}
	return dirs, err
}

const (
	// A Sweeper looks for new replicas every sweepInterval. It compares one with the cluster again after
	// recheckFactor times as long as that took, so that a large one does not keep the node busy.
	sweepInterval = 5 * time.Second
	recheckFactor = 200
	// deletedDir is where a replica is moved to be deleted, so that an interruption leaves no partial replica.
	deletedDir = "deleted"
)

// Sweeper deletes the replicas that a node has set aside, once the cluster is shown to have all of their mail.
// It never imports anything itself.
type Sweeper struct {
	dir     string
	cluster *api.Client
	log     *slog.Logger
	kept    atomic.Int64

	// The remaining fields belong to Run. next is when to compare each replica again, and warned lists those
	// that have been reported.
	next   map[string]time.Time
	warned map[string]bool
}

// NewSweeper returns the Sweeper for a node's data directory.
func NewSweeper(data string, cluster *api.Client, log *slog.Logger) *Sweeper {
	return &Sweeper{dir: filepath.Join(data, store.AsideDir), cluster: cluster, log: log, next: map[string]time.Time{}, warned: map[string]bool{}}
}

// KeptCount returns the number of replicas that the last sweep could not delete. It is safe for concurrent use.
func (s *Sweeper) KeptCount() int64 { return s.kept.Load() }

// Run sweeps until ctx ends, and returns nil.
func (s *Sweeper) Run(ctx context.Context) error {
	tick := time.NewTicker(sweepInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.sweep(ctx)
		case <-ctx.Done():
			return nil
		}
	}
}

// sweep compares the replicas that are due with the cluster, and deletes those that it has completely.
func (s *Sweeper) sweep(ctx context.Context) {
	dirs, err := setAsideReplicas(s.dir)
	if err != nil {
		s.log.Warn("cannot list the replicas that were set aside", "error", err)
		return
	}
	kept := int64(0)
	for _, dir := range dirs {
		if time.Now().Before(s.next[dir]) || !s.deleteIfRedundant(ctx, dir) {
			kept++
		}
	}
	s.kept.Store(kept)
}

// deleteIfRedundant deletes a replica if all of it is readable and the cluster has accepted each of its messages.
func (s *Sweeper) deleteIfRedundant(ctx context.Context, dir string) bool {
	start := time.Now()
	results, err := Run(ctx, []string{dir}, Options{Cluster: s.cluster, DryRun: true, onlyMissing: true})
	if err != nil {
		s.next[dir] = time.Now().Add(time.Since(start))
		s.log.Debug("cannot compare a replica that was set aside with the cluster yet", "dir", dir, "error", err)
		return false
	}
	s.next[dir] = time.Now().Add(recheckFactor * time.Since(start))
	r := results[0]
	if len(r.Imported) > 0 || !r.IsComplete() {
		if !s.warned[dir] {
			s.log.Error("a replica that was set aside may hold the only copy of some mail; run quorumta queue import on its directory",
				"dir", dir, "missing", len(r.Imported), "incomplete", len(r.Incomplete), "unreadable", len(r.Problems) > 0)
		}
		s.warned[dir] = true
		return false
	}
	deleted := filepath.Join(s.dir, deletedDir)
	if err := errors.Join(os.RemoveAll(deleted), os.Rename(dir, deleted), os.RemoveAll(deleted)); err != nil {
		s.log.Warn("cannot delete a replica that was set aside", "dir", dir, "error", err)
		return false
	}
	delete(s.next, dir)
	delete(s.warned, dir)
	s.log.Info("deleted a replica that was set aside, because the cluster has all of its mail", "dir", dir, "messages", r.Skipped)
	return true
}
