package counters

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"quorumta/internal/fileutil"
)

// countsFile, in the data directory, preserves counts across a restart. A single node depends on it; in a
// cluster the other nodes have newer counts.
const countsFile = "counts"

// saveInterval is how often a single node saves its counts. Nodes in a cluster save only when they stop.
// If several of them crash together, the counts since then can be lost.
const saveInterval = time.Minute

// Run loads the saved counts, runs the counters until ctx ends, and saves them. Load and save errors are only
// logged.
func (s Shared) Run(ctx context.Context) error {
	if err := s.load(); err != nil {
		s.log.Warn("failed to load saved rate limit counters; starting from zero", "error", err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(saveInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				if s.isSingleNode() {
					s.save()
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	err := s.Counters.Run(ctx)
	<-done
	s.save()
	return err
}

// load reads the saved counts, if any.
func (s Shared) load() error {
	f, err := os.Open(filepath.Join(s.dir, countsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(s.Counters.Read(f), f.Close())
}

// save writes the counts to disk and logs any error.
func (s Shared) save() {
	var b bytes.Buffer
	err := s.Counters.Write(&b)
	if err == nil {
		err = fileutil.ReplaceAtomically(filepath.Join(s.dir, countsFile), b.Bytes())
	}
	if err != nil {
		s.log.Warn("failed to save rate limit counters; they will be lost on restart", "error", err)
	}
}
