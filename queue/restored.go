package queue

import (
	"context"
	"errors"
	"slices"

	"quorumta/internal/rpc"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

const callResume rpc.Method[resumeRequest, resumeResponse] = "queue.resume"

// resumeRequest asks a leader to end the suspension of a shard.
type resumeRequest struct {
	Shard uint16 `json:"shard"`
	By    string `json:"by"`
}

// resumeResponse carries the result, or 0 if nothing was proposed.
type resumeResponse struct {
	Result state.Result `json:"result"`
}

// Resume releases all messages that were suspended by a restore or an import. Held messages stay held. If a shard does not
// respond, Resume still resumes the others and returns ErrUnavailable.
func (q *Queue) Resume(ctx context.Context, by string) error {
	shards := q.members.Shards()
	errs := make(chan error, len(shards))
	for _, shard := range shards {
		go func() {
			_, outcomeUnknown, err := q.proposeUntilDefinite(ctx, shard, func(ctx context.Context) batch.Verdict {
				return q.resumeShard(ctx, resumeRequest{shard, by})
			})
			errs <- markOutcomeUnknown(err, outcomeUnknown)
		}()
	}
	var err error
	for range shards {
		err = errors.Join(err, <-errs)
	}
	// A message of which some recipients have been resumed counts only as held.
	if totals, countErr := q.Count(ctx); countErr == nil && totals.Held == 0 && len(totals.Stale) == 0 {
		return err
	}
	_, importErr := q.ApplyActionToAll(ctx, ActionResume, query.Selection{Restored: true}, by, "")
	return errors.Join(err, importErr)
}

// resumeShard asks the shard's leader, on this node or another, to end the suspension.
func (q *Queue) resumeShard(ctx context.Context, r resumeRequest) batch.Verdict {
	leaderName := q.members.Leader(r.Shard)
	if q.shards.activeLeader(r.Shard) != nil || leaderName == "" || leaderName == q.self.Node {
		return q.resumeLocalShard(ctx, r)
	}
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	a, err := callResume.Call(ctx, q.members.Call, leaderName, r)
	if err == nil && a.Result == 0 {
		err = batch.ErrNoLeader
	}
	return batch.Verdict{Result: a.Result, Err: err}
}

// resumeLocalShard proposes the end of the suspension if this node is the shard's active leader.
func (q *Queue) resumeLocalShard(ctx context.Context, r resumeRequest) batch.Verdict {
	o := q.shards.activeLeader(r.Shard)
	if o == nil {
		return batch.Verdict{Err: batch.ErrNoLeader}
	}
	return o.Propose(ctx, []event.Group{{Events: []event.Event{&event.Resumed{By: r.By}}}})[0]
}

// serveResume handles another node's request to end a shard's suspension.
func (q *Queue) serveResume(ctx context.Context, r resumeRequest) (resumeResponse, error) {
	v := q.resumeLocalShard(ctx, r)
	if v.NotProposed() {
		return resumeResponse{}, nil
	}
	return resumeResponse{v.Result}, v.Err
}

// releasesMail reports whether a group releases held or restored mail. Imported mail that the same group suspends keeps
// waiting.
func releasesMail(g event.Group) (released bool) {
	for _, e := range g.Events {
		switch e.(type) {
		case *event.Resumed, *event.Released:
			released = true
		}
	}
	return released && !slices.ContainsFunc(g.Events, state.IsImportHold)
}

// checkFormatVersion returns ErrTooNew if the cluster's format version does not allow the group's events.
func (q *Queue) checkFormatVersion(g event.Group) error {
	return leader.CheckFormatVersion(q.o.FormatVersion(), g)
}
