package unsettled

import (
	"context"
	"time"

	"quorumta/queue/clock"
)

// guardTime is how often Guard looks whether this process has stood still.
const guardTime = 100 * time.Millisecond

// Guard calls Recall again whenever this process has stood still for long, until ctx ends. A
// process that has stood still can still be the leader, if a majority was stopped together
// with it. Clients of other nodes have given up meanwhile. Until these nodes were asked,
// nothing of the shard goes out.
func (l *List) Guard(ctx context.Context, shard uint16) {
	for last := l.pace(); clock.Pause(ctx, guardTime); last = l.pace() {
		if l.pace().Sub(last) < max(l.o.Wait/2, time.Second) {
			continue
		}
		l.o.Log.Warn("this process was paused; checking whether other nodes replied 451 to queued messages in the meantime", "shard", shard)
		l.doubt(shard, true)
		l.Recall(ctx, shard)
		l.doubt(shard, false)
		l.o.Freed(shard, nil)
	}
}

// doubt keeps back all messages of a shard, or lets them go.
func (l *List) doubt(shard uint16, on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !on {
		delete(l.doubted, shard)
		return
	}
	l.doubted[shard] = struct{}{}
}
