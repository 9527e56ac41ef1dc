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
// shard. It needs no quorum. The calls of store do not overlap, and must not retain the content.
func (q *Queue) SubmitTo(ctx context.Context, store func(event.Group) error, prefix func(mail.MessageID) []byte, content io.Reader, s intake.Submission) error {
	if shard, err := q.chooseShard(nil); err == nil {
		return q.intake.SubmitTo(ctx, store, shard, prefix, content, s)
	}
	shards := slices.DeleteFunc(slices.Clone(q.members.Shards()), func(shard uint16) bool { return !q.mayImportTo(shard, false) })
	if len(shards) == 0 {
		return query.ErrNoMap
	}
	return q.intake.SubmitTo(ctx, store, shards[rand.N(len(shards))], prefix, content, s)
}

// ReadOnlyLeaderWithView is like ReadOnlyLeader, but reads from view instead of a replica. view must be safe for concurrent use.
func (q *Queue) ReadOnlyLeaderWithView(shard uint16, view leader.View) *leader.Leader {
	o := *q.leaderOptions
	o.View = func(uint16) leader.View { return view }
	return leader.NewReadOnly(q.shards.ctx, &o, shard, 0)
}

// RestoreEntries puts shared entries that an earlier process knew into effect on this node, each until it is superseded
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
	for _, e := range g.Events {
		if inDoubt, ok := e.(*event.InDoubt); ok {
			inDoubt.Hold = q.o.HoldInDoubt
		}
	}
	result, err := q.proposeImport(ctx, g)
	if err == nil && !result.OK() {
		err = fmt.Errorf("%w: the queue did not accept %s (result %q)", ErrRefused, g.ID, result)
	}
	return err
}
