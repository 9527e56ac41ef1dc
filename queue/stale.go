package queue

import (
	"context"
	"fmt"
	"slices"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/query"
)

// controlGroup is the Raft group that stores the cluster map.
const controlGroup = 0

// ErrEntriesUnknown is the ErrUnavailable of a node that may lack some shared entries, or have outdated ones.
var ErrEntriesUnknown = fmt.Errorf("%w: suspensions, suppressions and webhooks are unknown, because this node has not loaded them from the leaders of all shards", intake.ErrUnavailable)

// LeaderlessShards returns the shards for which this node knows no leader. It does not block.
func (q *Queue) LeaderlessShards() []uint16 {
	return slices.DeleteFunc(q.members.Shards(), func(shard uint16) bool { return q.members.Leader(shard) != "" })
}

// StaleEntryShards returns the shards whose shared entries may be missing or out of date on this node. It fails with
// query.ErrNoMap if the node does not know the shards.
func (q *Queue) StaleEntryShards() ([]uint16, error) {
	shards := q.members.Shards()
	if len(shards) == 0 {
		return nil, query.ErrNoMap
	}
	if leaderless := q.LeaderlessShards(); len(leaderless) > 0 || q.EntriesLoaded() {
		return leaderless, nil
	}
	return shards, nil
}

// settleTimeout is how long AwaitSettledEntries waits.
const settleTimeout = 2 * time.Second

// AwaitSettledEntries waits briefly until StaleEntryShards is empty, because a node with a quorum is stale only for a moment
// after its start or a change of leader. Without a quorum, it returns at once.
func (q *Queue) AwaitSettledEntries(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	lacksQuorum := func(shard uint16) bool { return !q.reachesQuorumOf(shard) }
	for {
		stale, _ := q.StaleEntryShards() // none if the shards are unknown
		if len(stale) == 0 || slices.ContainsFunc(stale, lacksQuorum) || !timeutil.Sleep(ctx, 20*time.Millisecond) {
			return
		}
	}
}

// AwaitEntries waits briefly for a node that has just started to load the shared entries. It returns ErrEntriesUnknown
// if that takes longer.
func (q *Queue) AwaitEntries(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for !q.EntriesLoaded() {
		if !timeutil.Sleep(ctx, 20*time.Millisecond) {
			return ErrEntriesUnknown
		}
	}
	return nil
}

// NotFoundError returns the error for a message that a lookup has not found, or that the caller may not see. It is
// ErrNotFound only if the shard's leader has responded, because another replica may lack the message (PROTOCOL 39).
func NotFoundError(id mail.MessageID, stale bool) error {
	if stale {
		return unknownMessageError(id)
	}
	return fmt.Errorf("%w: %s", leader.ErrNotFound, id)
}

// unknownMessageError returns the ErrUnavailable of a message whose shard has no reachable leader.
func unknownMessageError(id mail.MessageID) error {
	return fmt.Errorf("the state of message %s is unknown: %w", id, noLeaderError(id.Shard()))
}

// noLeaderError returns the ErrUnavailable of a shard without a reachable leader.
func noLeaderError(shard uint16) error {
	return fmt.Errorf("%w: shard %d has no leader; start the nodes that are down", intake.ErrUnavailable, shard)
}

// checkShardExists returns ErrNotFound if the ID belongs to a shard that the cluster does not have. A node whose cluster
// map may be out of date cannot know that, and returns query.ErrNoMap or ErrUnavailable.
func (q *Queue) checkShardExists(id mail.MessageID) error {
	switch shards := q.members.Shards(); {
	case slices.Contains(shards, id.Shard()):
		return nil
	case len(shards) == 0:
		return query.ErrNoMap
	case q.members.Leader(controlGroup) == "":
		return unknownMessageError(id)
	}
	return fmt.Errorf("%w: %s: the cluster has no shard %d", leader.ErrNotFound, id, id.Shard())
}

// retryWhileStale repeats read while it reports shards whose leaders did not respond, which is long enough for an
// election. It returns ErrUnavailable if some remain.
func (q *Queue) retryWhileStale(ctx context.Context, read func() (staleShards []uint16, err error)) error {
	waitCtx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for {
		staleShards, err := read()
		if err != nil || len(staleShards) == 0 {
			return err
		}
		if !timeutil.Sleep(waitCtx, leaderTimeout/25) {
			return noLeaderError(staleShards[0])
		}
	}
}

// retryWhileMessageStale is retryWhileStale for a read of one message.
func (q *Queue) retryWhileMessageStale(ctx context.Context, id mail.MessageID, read func() (stale bool, err error)) error {
	if err := q.checkShardExists(id); err != nil {
		return err
	}
	var readErr error
	err := q.retryWhileStale(ctx, func() ([]uint16, error) {
		var stale bool
		stale, readErr = read()
		if stale {
			return []uint16{id.Shard()}, readErr
		}
		return nil, readErr
	})
	if err != nil && readErr == nil {
		return unknownMessageError(id)
	}
	return err
}
