package keysource

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"quorumta/internal/system/ctxtime"
	"quorumta/internal/system/encryption"
)

const (
	// retryInterval is the pause before a failed load is repeated.
	retryInterval = 10 * time.Second
	// verifyInterval is how often a key file is checked for the loaded keys.
	verifyInterval = time.Second
)

// Loader holds a node's keys. A failed load keeps the previous keys, so that an outage of the key manager does
// not stop mail. It is safe for concurrent use, and only Reload and Run block.
type Loader struct {
	// Needed, if not nil, returns the keys that must stay loaded even if the source lacks them. It is called
	// only while keys are loaded. Set it before the first Reload.
	Needed func() []encryption.KeyID

	log     *slog.Logger
	current atomic.Pointer[loadResult]
}

// loadResult is the immutable state after a load.
type loadResult struct {
	source Source
	ring   *encryption.Ring
	// supplied lists the keys that the source had when it was last read.
	supplied []encryption.KeyID
	err      error
}

// NewLoader returns a Loader without keys.
func NewLoader(log *slog.Logger) *Loader {
	l := &Loader{log: log}
	l.current.Store(&loadResult{})
	return l
}

// Ring returns the loaded keys.
func (l *Loader) Ring() *encryption.Ring { return l.current.Load().ring }

// Err returns why the last load failed, or nil.
func (l *Loader) Err() error { return l.current.Load().err }

// Configured reports whether the node should have keys, even if they could not be loaded.
func (l *Loader) Configured() bool { return l.current.Load().source.Enabled() }

// MemoryOnly returns the loaded keys that the source did not supply when it was last read. A restart would lose them.
func (l *Loader) MemoryOnly() []encryption.KeyID {
	now := l.current.Load()
	return slices.DeleteFunc(now.ring.IDs(), func(id encryption.KeyID) bool { return slices.Contains(now.supplied, id) })
}

// Reload replaces the keys with those of a source. It logs and returns a failure, which Run then retries. If the
// source lacks a needed key, Reload keeps that key, adds those of the source, and fails.
func (l *Loader) Reload(ctx context.Context, s Source) error {
	ring, err := s.Load(ctx)
	for {
		last := l.current.Load()
		next := l.merge(last, s, ring, err)
		if l.install(last, next) { // unless Run has changed the state
			return next.err
		}
	}
}

// Run repeats a failed load, and keeps the result of MemoryOnly current, until ctx ends.
func (l *Loader) Run(ctx context.Context) error {
	retry := ctxtime.NewTicker(retryInterval)
	defer retry.Stop()
	verify := ctxtime.NewTicker(verifyInterval)
	defer verify.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-retry.C:
			l.retry(ctx)
		case <-verify.C:
			l.verifyFile(ctx)
		}
	}
}

// retry loads the keys again if the last load failed.
func (l *Loader) retry(ctx context.Context) {
	last := l.current.Load()
	if last.err == nil {
		return
	}
	ring, err := last.source.Load(ctx)
	next := l.merge(last, last.source, ring, err)
	if next.err == nil || !slices.Equal(next.supplied, last.supplied) || !slices.Equal(next.ring.IDs(), last.ring.IDs()) {
		l.install(last, next)
	}
}

// verifyFile records which keys the key file has now, without loading them. A command is not run again, because key
// managers audit and bill each request.
func (l *Loader) verifyFile(ctx context.Context) {
	last := l.current.Load()
	if last.source.File == "" {
		return
	}
	ring, _ := last.source.Load(ctx) // an unusable file supplies no keys
	next := *last
	next.supplied = ring.IDs()
	l.current.CompareAndSwap(last, &next) // a concurrent Reload has read the file too
}

// merge returns the state that follows last when loading s has returned ring and err.
func (l *Loader) merge(last *loadResult, s Source, ring *encryption.Ring, err error) loadResult {
	if err != nil {
		return loadResult{source: s, ring: last.ring, err: err}
	}
	next := loadResult{source: s, ring: ring, supplied: ring.IDs()}
	if last.ring == nil || l.Needed == nil {
		return next
	}
	var kept []*encryption.Key
	var missing []encryption.KeyID
	for _, id := range l.Needed() {
		key, err := last.ring.Key(id)
		if err == nil && !slices.Contains(next.supplied, id) {
			kept = append(kept, key)
			missing = append(missing, id)
		}
	}
	if len(missing) > 0 {
		next.err = StillNeeded(missing...)
		if slices.ContainsFunc(next.supplied, func(id encryption.KeyID) bool { return !slices.Contains(last.ring.IDs(), id) }) {
			next.err = fmt.Errorf("the new keys were loaded too and may become active, but %w", next.err)
		}
	}
	next.ring = ring.WithOlder(kept)
	return next
}

// StillNeeded returns the error for a source that lacks keys which the cluster needs.
func StillNeeded(ids ...encryption.KeyID) error {
	var names []string
	for _, id := range ids {
		names = append(names, "key "+id.String())
	}
	return fmt.Errorf("the cluster still needs %s; before this node restarts, add each missing key to encryption.key_file or the output of encryption.key_command, "+
		"above the other keys. Keep any new keys, because mail may already use them", strings.Join(names, " and "))
}

// install makes next the current state and logs the change. It returns false if last is not the current state.
func (l *Loader) install(last *loadResult, next loadResult) bool {
	if !l.current.CompareAndSwap(last, &next) {
		return false
	}
	switch ids := next.ring.IDs(); {
	case next.err != nil:
		l.log.Error("failed to load the encryption keys; keeping the previous keys and retrying", "keys", fmt.Sprint(ids), "error", next.err)
	case last.err != nil || !slices.Equal(ids, last.ring.IDs()):
		l.log.Info("encryption keys loaded", "keys", fmt.Sprint(ids))
	}
	return true
}
