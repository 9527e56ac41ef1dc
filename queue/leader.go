package queue

import (
	"context"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/leader"
)

// newLeaderOptions returns the options that all of this node's active leaders share.
func (q *Queue) newLeaderOptions() *leader.Options {
	guard := &poisonGuard{q: q}
	o := &leader.Options{
		Self:             q.self,
		Shards:           &q.shards,
		Members:          q.members,
		Leaders:          q.members,
		AwaitExclusive:   q.node.AwaitExclusive,
		Admits:           guard.admits,
		View:             q.shards.cachedView,
		Spawn:            q.shards.spawn,
		Withheld:         q.unconfirmed,
		FormatVersion:    q.o.FormatVersion,
		Attempts:         q.attempts,
		Digests:          &q.digests,
		Keys:             q.o.Keys,
		Crypter:          q.crypter,
		SpansZones:       q.spansZones,
		Clock:            q.clock,
		SubmitTimeout:    q.o.SubmitTimeout,
		HistoryRetention: func() time.Duration { return q.expiryAges().History },
		ContentRetention: q.contentRetention,
		UploadTimeout:    q.o.UploadTimeout,
		HoldInDoubt:      q.o.HoldInDoubt,
		Counters:         q.meters.leaderships,
		Log:              q.o.Log,
		Tracer:           q.o.Tracer,
	}
	if q.members.node.AcrossZones() {
		o.Zones = q.members.node
	}
	return o
}

// offerForDelivery passes messages that were withheld to the delivery scheduler, if this node leads the shard.
func (q *Queue) offerForDelivery(shard uint16, ids []mail.MessageID) {
	if o := q.shards.activeLeader(shard); o != nil {
		o.Offer(ids)
	}
}

// serveContent returns one part of a message's content to another node.
func (q *Queue) serveContent(_ context.Context, request rpc.Raw) (rpc.Raw, error) {
	return leader.ServeContent(q.shards.View, request)
}

// serveAttempts tells a new leader whether this process may have sent the final dot in the given attempts.
func (q *Queue) serveAttempts(_ context.Context, req leader.AttemptsRequest) (leader.AttemptsResponse, error) {
	return q.attempts.Respond(q.self.Boot, req), nil
}
