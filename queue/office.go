package queue

import (
	"context"

	"quorumta/mail"
	"quorumta/queue/attempt"
	"quorumta/queue/office"
)

// Office is this node's leadership of one shard in one term: the right to
// claim and deliver its mail.
type Office = office.Office

// Claim is the right to one attempt.
type Claim = office.Claim

// Claiming is a claim under way.
type Claiming = office.Claiming

func (q *Queue) newOffices() *office.Options {
	o := &office.Options{
		Self:          q.self,
		Shards:        &q.shards,
		Members:       q.members,
		Leaders:       q.members,
		View:          q.shards.glance,
		Spawn:         q.shards.spawn,
		Unsettled:     q.unsettled,
		Level:         q.o.Level,
		Attempts:      q.attempts,
		Digests:       &q.digests,
		Clock:         q.clock,
		SubmitWait:    q.o.SubmitWait,
		History:       q.o.History,
		KeepContent:   q.keepsContent,
		UploadTimeout: q.o.UploadTimeout,
		HoldDoubts:    q.o.HoldDoubts,
		Counters:      q.meters.offices,
		Log:           q.o.Log,
	}
	if q.members.node.AcrossZones() {
		o.Zones = q.members.node
	}
	return o
}

// offer hands mail that was kept back to those who deliver the shard, if it is led here.
func (q *Queue) offer(shard uint16, ids []mail.MessageID) {
	if o := q.shards.office(shard); o != nil {
		o.Offer(ids)
	}
}

// serveContent gives another node a piece of content.
func (q *Queue) serveContent(_ context.Context, _ string, request []byte) ([]byte, error) {
	return office.ServeContent(q.shards.View, request)
}

// serveAttempts answers a new leader's question.
func (q *Queue) serveAttempts(_ context.Context, ask attempt.Question) (attempt.Answer, error) {
	return q.attempts.Reply(q.self.Boot, ask), nil
}
