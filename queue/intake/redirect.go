package intake

import (
	"context"
	"io"
	"sync"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// SubmitTo builds the event groups of a message for a shard, and passes them to store, one at a time, instead of
// proposing them.
func (in *Intake) SubmitTo(
	ctx context.Context, store func(event.Group) error, shard uint16, prefix func(mail.MessageID) []byte, content io.Reader, s Submission,
) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	redirected := &Intake{o: in.o, meters: in.meters, spool: in.spool}
	redirected.o.Shards = &groupSink{Shards: in.o.Shards, store: store, fail: fail}
	redirected.o.ChooseShard = func(map[uint16]bool) (uint16, error) { return shard, ctx.Err() }
	redirected.o.Spawn = func(func(context.Context)) bool { return false } // no shard has parts to abandon
	u, err := redirected.Begin(ctx, nil, nil, prefix)
	if err != nil {
		return err
	}
	defer u.Abort()
	_, err = io.Copy(u, content)
	if err == nil {
		_, err = u.Commit(s)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// groupSink passes proposals to store, and its errors to fail.
type groupSink struct {
	batch.Shards
	mu    sync.Mutex // held during store
	store func(event.Group) error
	fail  context.CancelCauseFunc
}

// Propose implements batch.Shards.
func (s *groupSink) Propose(_ context.Context, _ uint16, g event.Group) batch.Verdict {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.store(g); err != nil {
		s.fail(err)
		return batch.Verdict{Err: batch.ErrNotProposed}
	}
	return batch.Verdict{Result: state.Applied}
}
