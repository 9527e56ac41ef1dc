package queue

import (
	"context"
	"maps"
	"slices"

	"quorumta/internal/rpc"
	"quorumta/queue/state"
)

const callChargedKeys rpc.Method[uint16, map[string]uint64] = "queue.chargedKeys"

// KeyUsage is how much of its budget for idempotency keys an application uses.
type KeyUsage struct {
	Application string
	// Keys covers all shards, and MaxPerShard is the most that one shard holds.
	Keys, MaxPerShard uint64
}

// KeyUsage returns the usage of each application that has idempotency keys, sorted by name. complete is false if
// some shard has neither a local replica nor a leader that responds.
func (q *Queue) KeyUsage(ctx context.Context) (list []KeyUsage, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	all := map[string]KeyUsage{}
	complete = true
	for _, shard := range q.members.Shards() {
		counts, err := q.serveChargedKeys(ctx, shard)
		if leaderName := q.members.Leader(shard); err != nil && leaderName != "" && leaderName != q.self.Node {
			counts, err = callChargedKeys.Call(ctx, q.members.Call, leaderName, shard)
		}
		complete = complete && err == nil
		for name, n := range counts {
			all[name] = KeyUsage{name, all[name].Keys + n, max(all[name].MaxPerShard, n)}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, all[name])
	}
	return list, complete
}

// serveChargedKeys returns state.ChargedKeys of the local replica of a shard.
func (q *Queue) serveChargedKeys(_ context.Context, shard uint16) (counts map[string]uint64, err error) {
	err = q.shards.View(shard, func(r state.Reader) { counts = state.ChargedKeys(r) })
	return counts, err
}
