package queue

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/state"
)

const (
	callLedTerm rpc.Method[shardTerm, bool] = "queue.led"
	// maxOrphanAge is the greatest age of an entry that a new leader reports for its predecessor; entries
	// replayed after a restart were reported long ago. formerLeaderTimeout limits the RPC to the former
	// leader.
	maxOrphanAge        = 30 * time.Second
	formerLeaderTimeout = 2 * time.Second
)

// notifier decides which node passes a shard's entries to Options.OnLeaderRecords. The leader of a term reports that
// term's entries, even after the term has ended. If it crashes before applying the last ones, the next leader
// reports those that it commits. The crashed leader may have reported them too, so duplicates are possible.
type notifier struct {
	// lastLedTerm is the latest term in which this node was the active leader.
	lastLedTerm atomic.Uint64
	// formerLeader is the last leader other than this node. The goroutine that applies the log owns it.
	formerLeader string

	mu      sync.Mutex // guards orphans
	orphans []orphanedNotification
}

// orphanedNotification is the pending notification for an entry whose leader may have crashed.
type orphanedNotification struct {
	leader    string
	term      uint64
	records   []state.Record
	completed []mail.MessageID
}

// notify passes a log entry's records to Options.OnLeaderRecords if this node led the entry's term. If this node is
// taking over from another leader, it saves recent records in orphans, because that leader may have crashed before
// reporting them. The goroutine that applies the log calls it.
func (s *shard) notify(term uint64, records []state.Record) {
	t := &s.notifier
	if t.lastLedTerm.Load() == term {
		s.q.o.OnLeaderRecords(records, s.applier.Completed())
		return
	}
	leaderName := s.q.members.Leader(s.id)
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case leaderName != s.q.self.Node:
		if leaderName != "" {
			t.formerLeader = leaderName
		}
		t.orphans = nil
	case t.formerLeader != "" && s.q.clock.Now().Sub(records[0].At) < maxOrphanAge:
		t.orphans = append(t.orphans, orphanedNotification{t.formerLeader, term, records, slices.Clone(s.applier.Completed())})
	}
}

// sendOrphanedNotifications records that this node leads the term, and reports in the background the entries that the
// former leader can no longer report.
func (s *shard) sendOrphanedNotifications(term uint64) {
	t := &s.notifier
	t.lastLedTerm.Store(term)
	t.mu.Lock()
	all := t.orphans
	t.orphans = nil
	t.mu.Unlock()
	if len(all) == 0 {
		return
	}
	s.q.shards.spawnContext(func(ctx context.Context) {
		notified := map[uint64]bool{}
		for _, o := range all {
			if _, known := notified[o.term]; !known {
				notified[o.term] = s.isNotifiedBy(ctx, o.leader, o.term)
			}
			if !notified[o.term] {
				s.q.o.OnLeaderRecords(o.records, o.completed)
			}
		}
	})
}

// shardTerm identifies one term of a shard.
type shardTerm struct {
	Shard uint16 `json:"shard"`
	Term  uint64 `json:"term"`
}

// isNotifiedBy reports whether a node reports a term's entries itself, because the process that led the term is
// still running.
func (s *shard) isNotifiedBy(ctx context.Context, node string, term uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, formerLeaderTimeout)
	defer cancel()
	wasLeader, err := callLedTerm.Call(ctx, s.q.members.Call, node, shardTerm{s.id, term})
	return err == nil && wasLeader
}

// serveLedTerm reports whether the given term is the latest in which this process led the shard. isNotifiedBy
// calls it.
func (q *Queue) serveLedTerm(_ context.Context, t shardTerm) (bool, error) {
	s := q.shards.shard(t.Shard)
	return s != nil && s.notifier.lastLedTerm.Load() == t.Term, nil
}
