package queue

import (
	"context"
	"errors"
	"sync"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/group"
	"quorumta/internal/timeutil"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

const (
	// stallTimeout is how long a test entry may take to commit, and how long a message waits for a new stall to end.
	stallTimeout = 1500 * time.Millisecond
	// stallPollInterval is how often a stalled shard is checked.
	stallPollInterval = 100 * time.Millisecond
)

// stalledShards lists the shards that may commit nothing even if they have a leader (PROTOCOL 69). Only a fallback
// queue adds to it.
type stalledShards struct {
	mu    sync.Mutex // guards since
	since map[uint16]time.Time
}

// age returns how long a shard has been stalled, or false if it is not.
func (s *stalledShards) age(shard uint16) (time.Duration, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	since, stalled := s.since[shard]
	if !stalled {
		return 0, false
	}
	return time.Since(since), true
}

// CanCommit reports whether a shard accepts mail and is not stalled. For 0, and for a shard that is being deleted, it
// reports whether any shard does. It does not block.
func (q *Queue) CanCommit(shard uint16) bool {
	chosen, err := q.chooseShard(nil)
	if err != nil {
		return false
	}
	err = q.members.CheckAccepting(shard)
	if errors.Is(err, cluster.ErrNoSuchShard) || errors.Is(err, cluster.ErrShardRetiring) {
		return !q.detectStall(chosen) && !q.detectStall(shard)
	}
	return err == nil && !q.detectStall(shard)
}

// StaysStalled reports whether a shard is stalled, after giving a new stall a moment to end.
func (q *Queue) StaysStalled(ctx context.Context, shard uint16) bool {
	for q.detectStall(shard) {
		age, _ := q.stalled.age(shard)
		if age >= stallTimeout || !timeutil.Sleep(ctx, stallPollInterval) {
			return true
		}
	}
	return false
}

// RecordSubmitTimeout records that a submission has timed out. The cause is unknown, so every shard counts as stalled until
// it commits a test entry.
func (q *Queue) RecordSubmitTimeout() {
	for _, shard := range q.members.Shards() {
		q.markStalled(shard)
	}
}

// detectStall reports whether a shard is stalled, taking into account the current state of its disks.
func (q *Queue) detectStall(shard uint16) bool {
	if shard != 0 && q.node.DisksStalled(shard) {
		q.markStalled(shard)
	}
	_, stalled := q.stalled.age(shard)
	return stalled
}

// markStalled lists a shard as stalled until it has recovered.
func (q *Queue) markStalled(shard uint16) {
	s := &q.stalled
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.since[shard]; known {
		return
	}
	s.since[shard] = time.Now()
	q.shards.spawnContext(func(ctx context.Context) {
		for !q.hasRecovered(ctx, shard) && timeutil.Sleep(ctx, stallPollInterval) {
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.since, shard)
	})
}

// hasRecovered reports whether a shard commits a test entry in time, or no longer exists. The entry renews an unknown
// upload, which changes nothing.
func (q *Queue) hasRecovered(ctx context.Context, shard uint16) bool {
	err := q.members.CheckAccepting(shard)
	if errors.Is(err, cluster.ErrNoSuchShard) {
		return true
	}
	if errors.Is(err, group.ErrNotLeader) || q.node.DisksStalled(shard) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	probe := event.Group{ID: q.newMessageID(shard), Events: []event.Event{&event.Renewed{Submitter: q.nextSubmitter()}}}
	return q.shards.Propose(ctx, shard, probe).IsDefinite()
}

// lacksQuorum reports whether every shard is unavailable or known to be stalled.
func (q *Queue) lacksQuorum() bool {
	shard, err := q.chooseShard(nil)
	_, stalled := q.stalled.age(shard)
	return stalled || errors.Is(err, intake.ErrUnavailable)
}
