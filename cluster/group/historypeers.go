package group

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// comparisonTTL is how long the result of a comparison is used.
const comparisonTTL = 5 * time.Second

// peerHistories holds what a replica has observed of the others since the process started. The zero value is ready to
// use, and it is safe for concurrent use.
type peerHistories struct {
	mu  sync.Mutex // guards all
	all map[raft.ServerID]*peerHistory
}

// peerHistory is what has been observed of one replica.
type peerHistory struct {
	// stored is the highest index of a committed entry that the peer has had on disk.
	stored uint64
	// agreedAt is when the histories were last known to agree, and conflicted when they last contradicted each
	// other. At most one of them is set.
	agreedAt, conflictedAt time.Time
	// committed is the peer's last committed entry, reported while this replica had committed up to own.
	committed    EntryID
	ownCommitted uint64
}

// update calls f with the peer's record.
func (p *peerHistories) update(id raft.ServerID, f func(*peerHistory)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.all[id] == nil {
		if p.all == nil {
			p.all = map[raft.ServerID]*peerHistory{}
		}
		p.all[id] = &peerHistory{}
	}
	f(p.all[id])
}

// RecordStored records that the peer has the committed entries up to index on disk.
func (p *peerHistories) RecordStored(id raft.ServerID, index uint64) {
	p.update(id, func(o *peerHistory) { o.stored = max(o.stored, index) })
}

// Stored returns the highest index passed to RecordStored. Only a rollback or a rebuild leaves the peer with
// less.
func (p *peerHistories) Stored(id raft.ServerID) (index uint64) {
	p.update(id, func(o *peerHistory) { index = o.stored })
	return index
}

// RecordAgreement records that the peer has the same history, and has committed up to an entry, while this
// replica has committed up to own.
func (p *peerHistories) RecordAgreement(id raft.ServerID, committed EntryID, own uint64) {
	p.update(id, func(o *peerHistory) {
		o.agreedAt = time.Now()
		o.conflictedAt = time.Time{}
		o.committed = committed
		o.ownCommitted = own
	})
}

// RecordConflict records that the peer has another history, and reports whether that is new.
func (p *peerHistories) RecordConflict(id raft.ServerID) (first bool) {
	p.update(id, func(o *peerHistory) {
		first = o.conflictedAt.IsZero()
		o.agreedAt = time.Time{}
		o.conflictedAt = time.Now()
		o.committed = EntryID{}
	})
	return first
}

// Extend treats the peer as agreeing from now on, unless it is in conflict.
func (p *peerHistories) Extend(id raft.ServerID) {
	p.update(id, func(o *peerHistory) {
		if !isRecentComparison(o.conflictedAt) {
			o.agreedAt = time.Now()
			o.conflictedAt = time.Time{}
		}
	})
}

// Expire ends an agreement, because the peer may have restarted with other data.
func (p *peerHistories) Expire(id raft.ServerID) {
	p.update(id, func(o *peerHistory) { o.agreedAt = time.Time{} })
}

// Agrees reports whether the peer was recently known to have the same history.
func (p *peerHistories) Agrees(id raft.ServerID) (agrees bool) {
	p.update(id, func(o *peerHistory) { agrees = isRecentComparison(o.agreedAt) })
	return agrees
}

// Conflicts reports whether the peer was recently known to have another history.
func (p *peerHistories) Conflicts(id raft.ServerID) (conflicts bool) {
	p.update(id, func(o *peerHistory) { conflicts = isRecentComparison(o.conflictedAt) })
	return conflicts
}

// LastCommitted returns the latest entry that this replica or a peer is known to have committed. own is this
// replica's. A peer's report is ignored once this replica has committed more than it had then, because the
// shard has evidently found a quorum since.
func (p *peerHistories) LastCommitted(own EntryID) EntryID {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := own
	for _, o := range p.all {
		if o.ownCommitted == own.Index && o.committed.Index > last.Index {
			last = o.committed
		}
	}
	return last
}

// isRecentComparison reports whether a result from that time is still valid.
func isRecentComparison(t time.Time) bool { return !t.IsZero() && time.Since(t) < comparisonTTL }
