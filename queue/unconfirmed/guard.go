package unconfirmed

import (
	"context"
	"time"

	"quorumta/internal/timeutil"
)

// guardInterval is how often Guard checks for a process pause.
const guardInterval = 100 * time.Millisecond

// Guard repeats CollectUnconfirmed after each long pause of this process, until ctx ends. A paused process can remain
// leader if a quorum was paused with it, while clients of other nodes have timed out. The shard's mail is
// withheld until CollectUnconfirmed returns.
func (l *List) Guard(ctx context.Context, shard uint16) {
	for last := l.now(); timeutil.Sleep(ctx, timeutil.UntilAlignedTick(guardInterval)); last = l.now() {
		if l.now().Sub(last) < max(l.o.Wait/2, time.Second) {
			continue
		}
		l.o.Log.Warn("this process was paused; checking whether other nodes gave up on queued messages in the meantime", "shard", shard)
		l.withholdShard(shard, true)
		l.CollectUnconfirmed(ctx, shard)
		l.withholdShard(shard, false)
		l.o.Freed(shard, nil)
	}
}

// withholdShard starts or stops withholding all messages of a shard.
func (l *List) withholdShard(shard uint16, on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !on {
		delete(l.withheld, shard)
		return
	}
	l.withheld[shard] = struct{}{}
}
