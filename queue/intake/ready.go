package intake

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/internal/tracing"
)

// outage tracks a period in which no shard accepts mail. It is safe for concurrent use.
type outage struct {
	current atomic.Pointer[outagePeriod] // nil: there is none
}

type outagePeriod struct{ startedAt, lastSeenAt time.Time }

// outageGap is the time without a submission after which a new outage starts.
const outageGap = 10 * time.Second

// extend records that no shard accepts mail at now, and returns the outage's duration.
func (o *outage) extend(now time.Time) time.Duration {
	s := outagePeriod{startedAt: now, lastSeenAt: now}
	if period := o.current.Load(); period != nil && now.Sub(period.lastSeenAt) < outageGap {
		s.startedAt = period.startedAt
	}
	o.current.Store(&s)
	return now.Sub(s.startedAt)
}

// end records that a shard accepts mail again.
func (o *outage) end() {
	if o.current.Load() != nil {
		o.current.Store(nil)
	}
}

// Ready returns a shard that accepts mail, waiting briefly for an election if necessary. Once an outage has
// lasted moveTimeout it fails immediately, so that clients can try another node. It returns ErrUnavailable or
// ErrDiskFull.
func (in *Intake) Ready(ctx context.Context) (shard uint16, err error) {
	defer tracing.RecordWait(ctx, "queue.await_leader", time.Now())
	for {
		shard, err = in.o.ChooseShard(nil)
		if !errors.Is(err, ErrUnavailable) {
			in.outage.end()
			return shard, err
		}
		if in.outage.extend(time.Now()) >= moveTimeout || !timeutil.Sleep(ctx, retryPause) {
			return 0, err
		}
	}
}
