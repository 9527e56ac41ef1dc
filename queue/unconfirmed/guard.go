package unconfirmed

import (
	"context"
	"time"

	"quorumta/internal/timeutil"
)

// pauseCheckInterval is how often RecollectAfterPauses checks for a process pause.
const pauseCheckInterval = 100 * time.Millisecond

// RecollectAfterPauses repeats CollectUnconfirmed after each long pause of this process, until ctx ends. A paused process can remain
// leader if a quorum was paused with it, while clients of other nodes have timed out. The shard's mail is
// withheld until CollectUnconfirmed returns.
func (l *List) RecollectAfterPauses(ctx context.Context, shard uint16) {
	for last := l.now(); timeutil.Sleep(ctx, timeutil.UntilAlignedTick(pauseCheckInterval)); last = l.now() {
		if l.now().Sub(last) < max(l.o.SubmitTimeout/2, time.Second) {
			continue
		}
		l.o.Log.Warn("this process was paused; checking whether other nodes gave up on queued messages in the meantime", "shard", shard)
		l.withholdShard(shard, true)
		l.CollectUnconfirmed(ctx, shard)
		l.withholdShard(shard, false)
		l.o.OnReleased(shard, nil)
	}
}

// withholdShard starts or stops withholding all messages of a shard.
func (l *List) withholdShard(shard uint16, withhold bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !withhold {
		delete(l.withheldShards, shard)
		return
	}
	l.withheldShards[shard] = struct{}{}
}
