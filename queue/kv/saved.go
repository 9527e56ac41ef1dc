package kv

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/queue/state"
)

const (
	// minSaveInterval separates two writes of the file, unless a caller is waiting.
	minSaveInterval = 100 * time.Millisecond
	// saveTimeout limits how long a caller waits for a decision to be saved.
	saveTimeout = 2 * time.Second
	// saveRetryDelay is the pause after a write has failed.
	saveRetryDelay = 10 * time.Second
)

// isSaved reports whether a node saves the entry with the key: a decision about mail or a credential, or the timeline
// that converts its times. None of these holds a secret.
func isSaved(key string) bool {
	switch state.AccountOf(key).Class {
	case state.ClassOperator, state.ClassSuppressions, state.ClassThrottling, state.ClassCredentials:
		return true
	}
	return strings.HasPrefix(key, state.TimelinePrefix)
}

// IsSaved reports whether the next process would know the decisions of all shards without a leader.
func (b *Store) IsSaved() bool {
	return b.file != nil && b.allShards(func(s *shardCache) bool { return s.saved })
}

// Restore puts entries that an earlier version has saved into effect on this node. Each lasts until its shard's leader
// has been reached, and yields to a newer entry or a local write.
func (b *Store) Restore(saved []state.Entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range saved {
		if b.localWrites[n.Key] == nil {
			b.setLocalLocked(&localWrite{Entry: n, settled: true})
		}
	}
	b.signalChangeLocked()
}

// loadSaved fills the caches from the file. It is called before the Store is shared.
func (b *Store) loadSaved() {
	var local []wireEntry
	err := b.file.read(func(r *fileRecord) {
		local = r.Local
		for _, saved := range r.Shards {
			s := b.cacheLocked(saved.Shard)
			b.installLocked(s, saved.Index, decodeChanges(saved.Entries), nil)
			s.foreign = true
			s.verified = saved.Verified
			s.saved = saved.Verified
			s.unsaved = map[string]struct{}{}
		}
	})
	// A write is not proposed again, because it could undo a decision that was confirmed while this node was down.
	b.savedWrites = decodeChanges(local)
	for _, c := range b.savedWrites {
		b.setLocalLocked(&localWrite{Change: c, settled: true})
	}
	if err != nil {
		b.o.Log.Error("cannot read all saved suspensions and suppressions; this node may miss some until it reaches each shard's leader", "error", err)
		for _, s := range b.shards {
			s.verified = false
			s.saved = false
		}
	}
}

// awaitSave waits briefly until the decisions that this node knows are on disk, or saving them has failed.
func (b *Store) awaitSave(ctx context.Context) {
	b.mu.Lock()
	done := b.nextSave
	failing := b.saveFailing
	b.mu.Unlock()
	if b.file == nil || failing {
		return
	}
	wake(b.saveNow)
	timeutil.SleepOrWake(ctx, saveTimeout, done)
}

// runSaver keeps the file current until ctx ends.
func (b *Store) runSaver(ctx context.Context) {
	for ctx.Err() == nil {
		changed := b.Changed()
		if err := b.save(); err != nil {
			b.o.Log.Warn("cannot save the suspensions and suppressions; after a restart without a quorum, this node may miss the latest ones", "error", err)
			timeutil.Sleep(ctx, saveRetryDelay)
			continue
		}
		select {
		case <-b.saveNow:
		case <-changed:
			timeutil.SleepOrWake(ctx, minSaveInterval, b.saveNow)
		case <-ctx.Done():
		}
	}
	if err := errors.Join(b.save(), b.file.close()); err != nil {
		b.o.Log.Warn("cannot save the suspensions and suppressions before stopping", "error", err)
	}
}

// save writes what the file lacks, and then releases the callers of awaitSave.
func (b *Store) save() error {
	b.mu.Lock()
	done := b.nextSave
	b.nextSave = make(chan struct{})
	defer close(done)
	rewrite := b.mustRewrite || !b.file.canAppend()
	changes, local, changed := b.takeUnsavedLocked(rewrite)
	b.mu.Unlock()
	if !changed {
		return nil
	}
	r := &fileRecord{Local: encodeChanges(local)}
	for _, c := range changes {
		r.Shards = append(r.Shards, fileShard{Shard: c.shard, Index: c.index, Verified: c.verified, Entries: encodeChanges(c.entries)})
	}
	err := b.file.write(r, rewrite)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.saveFailing = err != nil
	b.mustRewrite = b.mustRewrite || b.saveFailing
	for _, c := range changes {
		c.cache.saved = c.verified && !b.saveFailing
	}
	return err
}

// unsavedShard is what the file must learn about one shard.
type unsavedShard struct {
	cache    *shardCache
	shard    uint16
	index    uint64
	verified bool
	entries  map[string]Change
}

// takeUnsavedLocked returns the changes since the last call, or all decisions, and the local writes. changed is false
// if the file needs no write.
func (b *Store) takeUnsavedLocked(all bool) (shards []unsavedShard, local map[string]Change, changed bool) {
	local = map[string]Change{}
	for key, w := range b.localWrites {
		if isSaved(key) {
			local[key] = w.Change
		}
	}
	changed = b.mustRewrite || !maps.Equal(local, b.savedWrites)
	for _, s := range b.shards {
		changed = changed || len(s.unsaved) > 0 || (s.verified && !s.saved)
	}
	if !changed {
		return nil, nil, false
	}
	b.mustRewrite = false
	b.savedWrites = local
	for id, s := range b.shards {
		u := unsavedShard{cache: s, shard: id, index: s.index, verified: s.verified, entries: map[string]Change{}}
		keys := maps.Keys(s.unsaved)
		if all {
			keys = maps.Keys(s.entries)
		}
		for key := range keys {
			if isSaved(key) {
				u.entries[key] = s.changeOf(key)
			}
		}
		s.unsaved = map[string]struct{}{}
		shards = append(shards, u)
	}
	return shards, local, true
}

// encodeChanges converts changes for the file.
func encodeChanges(changes map[string]Change) []wireEntry {
	list := make([]wireEntry, 0, len(changes))
	for _, c := range changes {
		list = append(list, encodeChange(c))
	}
	return list
}
