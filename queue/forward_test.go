package queue

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/internal/formatversion"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// distantLeader leads every shard and responds after a delay. It reports messages of odd size as repeated.
type distantLeader struct {
	clusterTransport
	delay time.Duration
	calls atomic.Int32
}

func (*distantLeader) Leader(uint16) string { return "n2" }

func (l *distantLeader) Call(_ context.Context, _, _ string, request []byte) (results []byte, err error) {
	l.calls.Add(1)
	time.Sleep(l.delay)
	entry, err := event.Decode(request)
	for _, g := range entry.Groups {
		results = append(results, byte(resultForSize(g.Events[0].(*event.Accepted).Size)))
	}
	return results, err
}

func resultForSize(size int64) state.Result {
	return []state.Result{state.Applied, state.Resubmitted}[size%2]
}

// Concurrent messages share RPCs, each gets its own verdict, and none waits for a second round trip.
func TestForwardedMessagesShareRPCs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := &distantLeader{delay: 200 * time.Millisecond}
		q := &Queue{o: Options{FormatVersion: func() int { return formatversion.Newest }}}
		q.shards.open(q, leader)
		defer q.shards.close()
		var clients sync.WaitGroup
		for size := range int64(100) {
			clients.Go(func() {
				start, limit := time.Now(), leader.delay+25*time.Millisecond
				if size == 0 {
					limit = leader.delay
				}
				v := q.shards.Propose(t.Context(), 1, event.Group{Events: []event.Event{&event.Accepted{Size: size}}})
				if v.Err != nil || v.Result != resultForSize(size) || time.Since(start) > limit {
					t.Errorf("message %d got %+v after %v, want %v within %v", size, v, time.Since(start), resultForSize(size), limit)
				}
			})
			time.Sleep(time.Millisecond)
		}
		clients.Wait()
		if calls := leader.calls.Load(); calls > 5 {
			t.Errorf("100 messages took %d RPCs, want at most 5", calls)
		}
	})
}
