package encryption

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"quorumta/internal/timeutil"
)

const (
	// loadRetryInterval is the pause before a failed load is repeated.
	loadRetryInterval = 10 * time.Second
	// keyFileCheckInterval is how often a key file is checked for the loaded keys.
	keyFileCheckInterval = time.Second
)

// KeyLoader holds a node's keys. A failed load keeps the previous keys, so that an outage of the key manager does
// not stop mail. It is safe for concurrent use, and only Reload and Run block.
type KeyLoader struct {
	// Needed, if not nil, returns the keys that must stay loaded even if the source lacks them. It is called
	// only while keys are loaded. Set it before the first Reload.
	Needed func() []KeyID

	log     *slog.Logger
	current atomic.Pointer[loadResult]
}

// loadResult is the immutable state after a load.
type loadResult struct {
	source KeySource
	ring   *Ring
	// supplied lists the keys that the source had when it was last read.
	supplied []KeyID
	err      error
}

// NewKeyLoader returns a KeyLoader without keys.
func NewKeyLoader(log *slog.Logger) *KeyLoader {
	l := &KeyLoader{log: log}
	l.current.Store(&loadResult{})
	return l
}

// Ring returns the loaded keys.
func (l *KeyLoader) Ring() *Ring { return l.current.Load().ring }

// Err returns why the last load failed, or nil.
func (l *KeyLoader) Err() error { return l.current.Load().err }

// Configured reports whether the node should have keys, even if they could not be loaded.
func (l *KeyLoader) Configured() bool { return l.current.Load().source.Enabled() }

// MemoryOnly returns the loaded keys that the source did not supply when it was last read. A restart would lose them.
func (l *KeyLoader) MemoryOnly() []KeyID {
	now := l.current.Load()
	return slices.DeleteFunc(now.ring.IDs(), func(id KeyID) bool { return slices.Contains(now.supplied, id) })
}

// Reload replaces the keys with those of a source. It logs and returns a failure, which Run then retries. If the
// source lacks a needed key, Reload keeps that key, adds those of the source, and fails.
func (l *KeyLoader) Reload(ctx context.Context, s KeySource) error {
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
func (l *KeyLoader) Run(ctx context.Context) error {
	retry := timeutil.NewAlignedTicker(loadRetryInterval)
	defer retry.Stop()
	verify := timeutil.NewAlignedTicker(keyFileCheckInterval)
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
func (l *KeyLoader) retry(ctx context.Context) {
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
func (l *KeyLoader) verifyFile(ctx context.Context) {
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
func (l *KeyLoader) merge(last *loadResult, s KeySource, ring *Ring, err error) loadResult {
	if err != nil {
		return loadResult{source: s, ring: last.ring, err: err}
	}
	next := loadResult{source: s, ring: ring, supplied: ring.IDs()}
	if last.ring == nil || l.Needed == nil {
		return next
	}
	var retained []*Key
	var missing []KeyID
	for _, id := range l.Needed() {
		key, err := last.ring.Key(id)
		if err == nil && !slices.Contains(next.supplied, id) {
			retained = append(retained, key)
			missing = append(missing, id)
		}
	}
	if len(missing) > 0 {
		next.err = StillNeededError(missing...)
		if slices.ContainsFunc(next.supplied, func(id KeyID) bool { return !slices.Contains(last.ring.IDs(), id) }) {
			next.err = fmt.Errorf("the new keys were loaded too and may become active, but %w", next.err)
		}
	}
	next.ring = ring.WithOlder(retained)
	return next
}

// StillNeededError returns the error for a source that lacks keys which the cluster needs.
func StillNeededError(ids ...KeyID) error {
	var names []string
	for _, id := range ids {
		names = append(names, "key "+id.String())
	}
	return fmt.Errorf("the cluster still needs %s; before this node restarts, add each missing key to encryption.key_file or the output of encryption.key_command, "+
		"above the other keys. Keep any new keys, because mail may already use them", strings.Join(names, " and "))
}

// install makes next the current state and logs the change. It returns false if last is not the current state.
func (l *KeyLoader) install(last *loadResult, next loadResult) bool {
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
