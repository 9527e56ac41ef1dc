package counting

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"quorumta/node/keys/durable"
)

// kept is the file in the data directory that has what was counted before a restart. Where
// there are other nodes these know more of it; a node alone has nothing else.
const kept = "counts"

// saved is how often a node that is alone writes it; others do when they stop.
const saved = time.Minute

// Run has the counters at work until ctx ends, with what was counted before the node stopped.
// What cannot be read or written is forgotten, and the log says so.
func (s Shared) Run(ctx context.Context) error {
	if err := s.read(); err != nil {
		s.log.Warn("failed to load saved rate limit counters; starting from zero", "error", err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(saved)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				if s.alone() {
					s.write()
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	err := s.Counters.Run(ctx)
	<-done
	s.write()
	return err
}

func (s Shared) read() error {
	f, err := os.Open(filepath.Join(s.dir, kept))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(s.Counters.Read(f), f.Close())
}

func (s Shared) write() {
	var b bytes.Buffer
	err := s.Counters.Write(&b)
	if err == nil {
		err = durable.Replace(filepath.Join(s.dir, kept), b.Bytes())
	}
	if err != nil {
		s.log.Warn("failed to save rate limit counters; they will be lost on restart", "error", err)
	}
}
