package queue

import (
	"context"
	"time"

	"quorumta/internal/rpc"
	"quorumta/queue/clock"
)

const callClock rpc.Method[struct{}, clockReading] = "queue.clock"

// clockReading is a node's wall-clock time, in milliseconds since 1970.
type clockReading struct {
	Milliseconds int64 `json:"ms"`
}

// serveClock returns this node's wall-clock time to another node.
func (q *Queue) serveClock(context.Context, struct{}) (clockReading, error) {
	return clockReading{q.o.Now().UnixMilli()}, nil
}

// newClockMonitor creates the monitor that compares this node's clock with those of the other members (PROTOCOL
// 20).
func (q *Queue) newClockMonitor() *clock.Monitor {
	return clock.NewMonitor(clock.Options{
		Now:          q.o.Now,
		OtherMembers: q.members.Others,
		QueryTime: func(ctx context.Context, node string) (time.Time, error) {
			remote, err := callClock.Call(ctx, q.members.Call, node, struct{}{})
			return time.UnixMilli(remote.Milliseconds), err
		},
		Observe: func(offset time.Duration) { q.meters.clock.Record(context.Background(), offset.Seconds()) },
		Log:     q.o.Log,
	})
}
