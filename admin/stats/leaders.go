package stats

import (
	"fmt"
	"strings"
)

// sourceLeader starts the name of a source that marks a change of leader, and has no counts. The shard and the term
// follow, so all nodes give a change the same name.
const sourceLeader = "leader/"

// Leader is the node that leads a shard in a Raft term.
type Leader struct {
	Node string
	Term uint64
}

// observeLeaders marks the shards whose leader differs from the last known one.
func (l *liveCounter) observeLeaders(leaders map[uint16]Leader, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for shard, leader := range leaders {
		last, known := l.leaders[shard]
		// The name may lag behind the term, so the same name in a later term is not stored.
		if leader.Node == "" || leader.Node == last.Node || leader.Term <= last.Term {
			continue
		}
		l.leaders[shard] = leader
		if known {
			l.own.update(now, fmt.Sprintf("%s%d/%d", sourceLeader, shard, leader.Term), SecondCounts{}, addCounts)
		}
	}
}

// leaderChanges counts the changes of leader by the second in which a node first observed them.
func (l *liveCounter) leaderChanges() map[int64]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := map[string]int64{}
	for _, all := range []countsBySecond{l.own, l.copied} {
		for second, sources := range all {
			for source := range sources {
				if at, seen := first[source]; strings.HasPrefix(source, sourceLeader) && (!seen || second < at) {
					first[source] = second
				}
			}
		}
	}
	changes := map[int64]uint64{}
	for _, second := range first {
		changes[second]++
	}
	return changes
}
