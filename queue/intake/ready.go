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
	current atomic.Pointer[span] // nil: there is none
}

type span struct{ since, last time.Time }

// outageGap is the time without a submission after which a new outage starts.
const outageGap = 10 * time.Second

// extend records that no shard accepts mail at now, and returns the outage's duration.
func (o *outage) extend(now time.Time) time.Duration {
	s := span{since: now, last: now}
	if known := o.current.Load(); known != nil && now.Sub(known.last) < outageGap {
		s.since = known.since
	}
	o.current.Store(&s)
	return now.Sub(s.since)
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
	defer tracing.Waited(ctx, "queue.await_leader", time.Now())
	for {
		shard, err = in.o.Place(nil)
		if !errors.Is(err, ErrUnavailable) {
			in.outage.end()
			return shard, err
		}
		if in.outage.extend(time.Now()) >= moveTimeout || !timeutil.Sleep(ctx, retryPause) {
			return 0, err
		}
	}
}
