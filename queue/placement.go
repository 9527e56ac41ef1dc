package queue

import (
	"cmp"
	"errors"
	"fmt"

	"quorumta/cluster"
	"quorumta/queue/intake"
)

// chooseShard selects a shard for a new message. It prefers shards that this node leads, then those led in
// this node's zone, then any with a reachable leader. Shards in avoid come next, and stalled ones last. It
// returns ErrUnavailable or ErrDiskFull if no shard accepts mail, or if this node lacks the active encryption key.
func (q *Queue) chooseShard(avoid map[uint16]bool) (uint16, error) {
	if _, err := q.activeKey(); err != nil {
		return 0, err
	}
	shards := q.members.Shards()
	first := int(q.rotation.Add(1)) // round robin among shards of equal rank
	var lastResort uint16
	diskFullCount := 0
	acceptingCount := len(shards)
	ranks := make([]int, len(shards))
	for i, id := range shards {
		ranks[i] = q.shardRank(id, avoid)
	}
	// Ranks 0 to 2 mean led by this node, in this zone and elsewhere. Ranks 3 to 5 are the same for shards in avoid.
	for rank := range 6 {
		for i := range shards {
			k := (first + i) % len(shards)
			id := shards[k]
			if ranks[k] != rank {
				continue
			}
			// Look up other leaders only if no locally led shard accepts the message.
			if rank%3 == remoteLeaderRank && !q.members.node.InSameZone(q.members.Leader(id)) {
				ranks[k]++
				continue
			}
			err := q.members.CheckAccepting(id)
			_, stalled := q.stalled.age(id)
			switch {
			case err == nil && !stalled:
				return id, nil
			case err == nil:
				lastResort = cmp.Or(lastResort, id)
			case errors.Is(err, cluster.ErrDiskFull):
				diskFullCount++
			case errors.Is(err, cluster.ErrShardRetiring):
				acceptingCount-- // regardless of its disk space
			}
		}
	}
	if lastResort != 0 {
		return lastResort, nil
	}
	if diskFullCount > 0 && diskFullCount == acceptingCount {
		return 0, intake.ErrDiskFull
	}
	return 0, fmt.Errorf("%w: no shard is accepting mail", intake.ErrUnavailable)
}

// remoteLeaderRank is the rank of a shard that another node leads. If that node is in another zone, the rank is
// one higher.
const remoteLeaderRank = 1

// shardRank returns the preference for a shard in chooseShard, ignoring zones. The best rank is 0.
func (q *Queue) shardRank(id uint16, avoid map[uint16]bool) int {
	rank := 0
	if q.shards.activeLeader(id) == nil {
		rank = remoteLeaderRank
	}
	if avoid[id] {
		rank += 3 // after all three ranks (local, same zone, other zone) of the shards that are not avoided
	}
	return rank
}
