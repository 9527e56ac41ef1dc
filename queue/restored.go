package queue

import (
	"context"
	"errors"
	"fmt"
	"time"

	"quorumta/cluster"
	"quorumta/queue/batch"
	"quorumta/queue/call"
	"quorumta/queue/event"
	"quorumta/queue/office"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

const callResume = "queue.resume"

// Suspension is why messages of a shard wait that was restored from a backup.
type Suspension = query.Suspension

// Suspend has all messages of a shard that was restored from a backup wait until an operator
// resumes them, for they may have been delivered since the backup was taken. That goes for
// messages too that waited after an earlier restore and were resumed.
//
// It is called before the shard's group is opened for the first time, with the index and the term
// of the last entry in the state. If several replicas are restored, each must be given the same
// arguments.
func Suspend(view cluster.View, batch cluster.Batch, index, term uint64, at, backup time.Time, by string) error {
	e := event.Entry{Term: term, Groups: []event.Group{{
		At:     at.UTC().Truncate(time.Millisecond),
		Events: []event.Event{&event.Suspended{By: by, Backup: backup.UTC().Truncate(time.Millisecond)}},
	}}}
	if r := state.Fold(view, batch, index, term, e)[0]; !r.OK() {
		return fmt.Errorf("suspend the restored messages: %s", r)
	}
	return nil
}

// resumption asks a leader to end the suspension of a shard.
type resumption struct {
	Shard uint16 `json:"shard"`
	By    string `json:"by"`
}

// resumed is the answer: the result, or 0 if nothing was proposed.
type resumed struct {
	Result state.Result `json:"result"`
}

// Resume lets all messages go out that wait because they were restored, and records that.
// Messages that somebody holds stay held. It fails with ErrUnavailable if a shard does not
// answer, and resumes the other shards nevertheless.
func (q *Queue) Resume(ctx context.Context, by string) error {
	if err := q.mayPropose(event.Group{Events: []event.Event{&event.Resumed{By: by}}}); err != nil {
		return err
	}
	shards := q.members.Shards()
	failed := make(chan error, len(shards))
	for _, shard := range shards {
		go func() {
			_, _, err := q.persist(ctx, shard, func(ctx context.Context) batch.Verdict { return q.resume(ctx, resumption{shard, by}) })
			failed <- err
		}()
	}
	var err error
	for range shards {
		err = errors.Join(err, <-failed)
	}
	return err
}

// resume has the suspension ended by the shard's leader, wherever that is.
func (q *Queue) resume(ctx context.Context, r resumption) batch.Verdict {
	leader := q.members.Leader(r.Shard)
	if q.shards.office(r.Shard) != nil || leader == "" || leader == q.self.Node {
		return q.resumeHere(ctx, r)
	}
	ctx, cancel := context.WithTimeout(ctx, tryTime)
	defer cancel()
	a, err := call.Do[resumption, resumed](ctx, q.members.Call, leader, callResume, r)
	if err == nil && a.Result == 0 {
		err = batch.ErrNoOffice
	}
	return batch.Verdict{Result: a.Result, Err: err}
}

func (q *Queue) resumeHere(ctx context.Context, r resumption) batch.Verdict {
	o := q.shards.office(r.Shard)
	if o == nil {
		return batch.Verdict{Err: batch.ErrNoOffice}
	}
	return o.Propose(ctx, []event.Group{{Events: []event.Event{&event.Resumed{By: r.By}}}})[0]
}

// serveResume answers another node.
func (q *Queue) serveResume(ctx context.Context, r resumption) (resumed, error) {
	v := q.resumeHere(ctx, r)
	if v.NotProposed() {
		return resumed{}, nil
	}
	return resumed{v.Result}, v.Err
}

// mayPropose fails with ErrTooNew if not all members know the events of the group.
func (q *Queue) mayPropose(g event.Group) error {
	return office.Known(q.o.Level(), g)
}
