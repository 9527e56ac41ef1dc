package queue

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// SubmitTo builds the event groups of a new message as Begin and Commit do, but passes them to store instead of a
// shard. It needs no quorum. The calls of store do not overlap, and must not retain the content. If f is an
// idempotency key, the message carries it and belongs to its owner shard. Other fingerprints are ignored.
func (q *Queue) SubmitTo(
	ctx context.Context, store func(event.Group) error, f *intake.Fingerprint, prefix func(mail.MessageID) []byte, content io.Reader, s intake.Submission,
) error {
	if shard, err := q.chooseShard(nil); err == nil && !f.IsIdempotencyKey() {
		return q.intake.SubmitTo(ctx, store, shard, prefix, content, s)
	}
	shards := slices.DeleteFunc(slices.Clone(q.members.Shards()), func(shard uint16) bool { return !q.mayImportTo(shard, false) })
	if len(shards) == 0 {
		return query.ErrNoMap
	}
	if !f.IsIdempotencyKey() {
		return q.intake.SubmitTo(ctx, store, shards[rand.N(len(shards))], prefix, content, s)
	}
	storeWithKey := func(g event.Group) error {
		if a, ok := g.Events[0].(*event.Accepted); ok {
			a.DedupKey = f.Key()
			a.Application.Budgeted = true
		}
		return store(g)
	}
	return q.intake.SubmitTo(ctx, storeWithKey, f.RankOwners(shards)[0], prefix, content, s)
}

// FindCompletedLocally returns the message with an idempotency key if this node's replicas show that it has completed,
// and otherwise nil. It needs no quorum. A queued message does not count, because it may yet be withdrawn (PROTOCOL 36).
func (q *Queue) FindCompletedLocally(f *intake.Fingerprint) *event.Accepted {
	for _, shard := range f.RankOwners(q.members.Shards()) {
		var history []state.Record
		_ = q.shards.View(shard, func(r state.Reader) { // this node may have no replica
			if id := state.FindByDeduplicationKey(r, f.Key()); id != "" {
				if _, queued := state.Load(r, id); !queued {
					history, _ = state.History(r, id)
				}
			}
		})
		if len(history) > 0 {
			q.decryptPrivateFields(nil, history)
			original, _ := history[0].Event.(*event.Accepted)
			return original
		}
	}
	return nil
}

// ReadOnlyLeaderWithView is like ReadOnlyLeader, but reads from view instead of a replica. view must be safe for concurrent use.
func (q *Queue) ReadOnlyLeaderWithView(shard uint16, view leader.View) *leader.Leader {
	o := *q.leaderOptions
	o.View = func(uint16) leader.View { return view }
	return leader.NewReadOnly(q.shards.ctx, &o, shard, 0)
}

// RestoreEntries puts shared entries that an earlier version has saved into effect on this node, each until it is superseded
// or its shard's leader has been reached.
func (q *Queue) RestoreEntries(saved []state.Entry) { q.kv.Restore(saved) }

// HandoverID is like ImportID, but also fails if the shard cannot commit the message now.
func (q *Queue) HandoverID(ctx context.Context, original mail.MessageID) (mail.MessageID, error) {
	id, err := q.chooseHandoverID(ctx, original)
	if id == "" {
		return "", err
	}
	if !q.CanCommit(id.Shard()) {
		return "", fmt.Errorf("%w: shard %d cannot commit", intake.ErrUnavailable, id.Shard())
	}
	return id, nil
}

// chooseHandoverID is ImportID, except that a message whose own shard can take it does not depend on the other shards.
func (q *Queue) chooseHandoverID(ctx context.Context, original mail.MessageID) (mail.MessageID, error) {
	if q.mayImportTo(original.Shard(), true) {
		history, err := q.committedHistory(ctx, original)
		if err != nil {
			return "", err
		}
		if len(history) == 0 {
			return original, nil
		}
	}
	return q.ImportID(ctx, original)
}

// HandOver commits a group with the plaintext acceptance of a message and its outcomes so far. It is like Import, but
// does not suspend the message. It may modify the events.
func (q *Queue) HandOver(ctx context.Context, g event.Group) error {
	for i, e := range g.Events {
		g.Events[i] = withDoubtHeld(e, q.o.HoldInDoubt)
	}
	// The shard would drop a message whose key it has, although this one may have been delivered.
	if a := g.Events[0].(*event.Accepted); a.DedupKey != (event.DedupKey{}) {
		other, err := q.owners.FindOriginal(ctx, g.ID.Shard(), a.DedupKey)
		if err != nil {
			return err
		}
		if other != "" && other != g.ID {
			a.DedupKey = event.DedupKey{}
			a.Application.Budgeted = false
		}
	}
	result, err := q.proposeImport(ctx, g)
	if err == nil && !result.OK() {
		err = fmt.Errorf("%w: the queue did not accept %s (result %q)", ErrRefused, g.ID, result)
	}
	return err
}
