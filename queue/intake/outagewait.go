package intake

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"
)

// OutageWaiter is a client that prefers a late reply to a refusal while no shard accepts mail. Its uploads only spool
// their content meanwhile, and Commit waits for a shard for up to SubmitTimeout. It never waits while a shard could have
// accepted the message.
type OutageWaiter interface {
	// MayWait reports whether Wait would wait now. Its first call may take about two seconds.
	MayWait() bool
	// Wait blocks until a shard may accept mail again, and returns true. It returns false if the client must be
	// refused, at the latest at the deadline.
	Wait(deadline time.Time) bool
}

// waiterFor returns w if it may wait for the outage that err reports, and otherwise nil.
func waiterFor(ctx context.Context, w OutageWaiter, err error) OutageWaiter {
	if !errors.Is(err, ErrUnavailable) && !errors.Is(err, errTryOtherShard) {
		return nil
	}
	if w == nil || ctx.Err() != nil || !w.MayWait() {
		return nil
	}
	return w
}

// errUnplaced is an errTryOtherShard: the content is only in the spool.
var errUnplaced = fmt.Errorf("%w: no shard was available while the message was received", errTryOtherShard)

// continueWithoutShard continues the upload without a shard. The spool must have all of its content.
func (u *Upload) continueWithoutShard() {
	p := &placement{size: u.spooledBytes, commitErr: errUnplaced, unplaced: true}
	p.ctx, p.cancel = context.WithCancel(u.ctx)
	u.placement = p
}

// writeUnplaced appends content to an upload without a shard.
func (u *Upload) writeUnplaced(content []byte) error {
	u.appendToSpool(bytes.Clone(content))
	u.placement.size += int64(len(content))
	if u.spool == nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, errUnplaced)
	}
	return nil
}

// awaitShard lets the client of a complete message wait, and reports whether to look for a shard again.
func (u *Upload) awaitShard(w OutageWaiter) bool {
	start := time.Now()
	deadline := u.completedAt.Add(u.intake.o.SubmitTimeout)
	retry := start.Before(deadline) && w.Wait(deadline)
	u.outageWait += time.Since(start)
	return retry
}
