package queue

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/group"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/search"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

const (
	callFindOriginal rpc.Method[dedupRequest, mail.MessageID] = "queue.first"
	// maxOwnerWait is how long messages wait for their owner shard to get a leader, or a second zone if they
	// need one. After that another shard accepts them: a duplicate does less harm than mail that cannot be
	// submitted.
	maxOwnerWait = 10 * time.Second
)

// FindByIdempotencyKey returns the ID of the message that was submitted with an idempotency key, or "" if there is none.
func (q *Queue) FindByIdempotencyKey(ctx context.Context, f *intake.Fingerprint) (mail.MessageID, error) {
	return q.owners.FindInFormerOwners(ctx, f, 0)
}

// ownerShards finds the shard that deduplicates a fingerprint. It implements intake.OwnerShards.
type ownerShards struct {
	q *Queue

	mu sync.Mutex
	// outages lists the shards that have no reachable leader, or no second zone. mu guards it.
	outages map[uint16]shardOutage
}

// shardOutage records when a shard was first and last found unavailable.
type shardOutage struct{ firstSeenAt, lastSeenAt time.Time }

// OwnerShard returns the owner shard of a fingerprint and whether it accepts mail now. It returns 0 if no shard can
// be the owner at present. It implements intake.OwnerShards.
func (own *ownerShards) OwnerShard(f *intake.Fingerprint) (shard uint16, ready bool) {
	var awaited uint16
	for _, id := range f.RankOwners(own.q.members.Shards()) {
		err := own.q.members.CheckAccepting(id)
		switch {
		case err == nil:
			own.clearOutage(id)
			return cmp.Or(awaited, id), awaited == 0
		case errors.Is(err, cluster.ErrShardRetiring), errors.Is(err, cluster.ErrNoSuchShard): // skipped permanently
		case errors.Is(err, group.ErrNotLeader) && f.IsIdempotencyKey(): // or it has only one zone
			return id, false
		case errors.Is(err, group.ErrNotLeader) && own.shouldWait(id):
			awaited = cmp.Or(awaited, id) // continue, so that the timeouts of its substitutes run concurrently
		case f.IsIdempotencyKey():
			return 0, false // temporarily out of disk space; a retry would not look for the message elsewhere
		}
	}
	return awaited, false
}

// FindInFormerOwners looks for the fingerprint in its former owner shards and returns the first message found, or "".
// Shards are numbered in order of creation, and each one owned the fingerprints for which it ranked first at
// the time. A retiring shard is not an owner but still knows its keys. FindInFormerOwners implements intake.OwnerShards.
func (own *ownerShards) FindInFormerOwners(ctx context.Context, f *intake.Fingerprint, owner uint16) (mail.MessageID, error) {
	shards := own.q.members.Shards()
	started := time.Now()
	if owner != 0 && f.IsKnownAbsent(shards, started) {
		return "", nil // Find has just asked them, and the owner's log decides about concurrent submissions
	}
	newest := uint16(math.MaxUint16)
	for _, id := range f.RankOwners(shards) {
		if id >= newest {
			continue // it has never ranked first
		}
		newest = id
		if id == owner {
			continue
		}
		if first, err := own.FindOriginal(ctx, id, f.Key()); err != nil || first != "" {
			return first, err
		}
	}
	if owner == 0 {
		f.RecordAbsent(shards, started)
	}
	return "", nil
}

// MayHaveFailed implements intake.OwnerShards.
func (own *ownerShards) MayHaveFailed(ctx context.Context, id mail.MessageID) (bool, error) {
	history, err := own.q.committedHistory(ctx, id)
	if err != nil {
		return false, err
	}
	if own := search.NewView(history, nil, true).History; len(own) > 0 {
		history = own // the client cannot know what became of a blind copy
	}
	m := summary.New(history)
	hasFailed := func(r summary.Recipient) bool { return r.State == summary.Removed || r.State.HasFailed() }
	return m == nil || slices.ContainsFunc(m.Recipients, hasFailed), nil
}

// clearOutage records that the shard is available again.
func (own *ownerShards) clearOutage(shard uint16) {
	own.mu.Lock()
	defer own.mu.Unlock()
	delete(own.outages, shard)
}

// shouldWait records that a shard is unavailable, and reports whether to keep waiting for it. While no shard accepts mail
// the timeout does not run: all of them get a leader at about the same time, and another may be slightly earlier.
func (own *ownerShards) shouldWait(shard uint16) bool {
	othersReady := own.q.Ready() == nil
	own.mu.Lock()
	defer own.mu.Unlock()
	if !othersReady {
		delete(own.outages, shard)
		return true
	}
	now := time.Now()
	o, known := own.outages[shard]
	if !known || now.Sub(o.lastSeenAt) > maxOwnerWait { // a new outage
		o.firstSeenAt = now
	}
	before := o.lastSeenAt.Sub(o.firstSeenAt) <= maxOwnerWait
	o.lastSeenAt = now
	if own.outages == nil {
		own.outages = map[uint16]shardOutage{}
	}
	own.outages[shard] = o
	waits := now.Sub(o.firstSeenAt) <= maxOwnerWait
	if before && !waits {
		own.q.o.Log.Warn("deduplication is suspended for a shard that has no leader or no second zone; resubmitted messages may be delivered twice", "shard", shard)
	}
	return waits
}

// dedupRequest asks a shard's leader for the message with a deduplication key.
type dedupRequest struct {
	Shard uint16 `json:"shard"`
	Key   []byte `json:"key"`
}

// FindOriginal asks the shard's leader for the message with a deduplication key. It implements intake.OwnerShards.
func (own *ownerShards) FindOriginal(ctx context.Context, shard uint16, key event.DedupKey) (mail.MessageID, error) {
	req := dedupRequest{shard, key[:]}
	leaderName := own.q.members.Leader(shard)
	if own.q.shards.activeLeader(shard) != nil || leaderName == "" || leaderName == own.q.self.Node {
		return own.serveFindOriginal(ctx, req)
	}
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	defer own.q.shards.watchLeader(shard, leaderName, cancel)()
	return callFindOriginal.Call(ctx, own.q.members.Call, leaderName, req)
}

// serveFindOriginal looks up a deduplication key. It fails unless this node is the active leader, because a follower
// may not have applied every entry.
func (own *ownerShards) serveFindOriginal(_ context.Context, req dedupRequest) (originalID mail.MessageID, err error) {
	if own.q.shards.activeLeader(req.Shard) == nil || len(req.Key) != len(event.DedupKey{}) {
		return "", batch.ErrNoLeader
	}
	err = own.q.shards.View(req.Shard, func(r state.Reader) { originalID = state.FindByDeduplicationKey(r, event.DedupKey(req.Key)) })
	return originalID, err
}
