package controller

import (
	"slices"
	"sync"
	"time"
)

// reportDelay is how long a new leader's status report may take to reflect a transfer.
const reportDelay = 2 * time.Second

// transferTracker tracks recent and pending leadership transfers.
type transferTracker struct {
	mu             sync.Mutex // guards the rest; not held during a transfer
	lastTransferAt map[uint16]time.Time
	handovers      map[uint16]handover
	inProgress     map[uint16]bool
}

// handover is a completed transfer from this node.
type handover struct {
	to string
	at time.Time
}

func newTransferTracker() *transferTracker {
	return &transferTracker{lastTransferAt: map[uint16]time.Time{}, handovers: map[uint16]handover{}, inProgress: map[uint16]bool{}}
}

// begin marks a transfer of the shard as in progress. It returns false if one already is.
func (m *transferTracker) begin(shard uint16) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.inProgress[shard] {
		return false
	}
	m.inProgress[shard] = true
	return true
}

// startCooldown records a planned transfer of the shard, from or to this node.
func (m *transferTracker) startCooldown(shard uint16) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastTransferAt[shard] = time.Now()
}

// end marks the shard's transfer as finished.
func (m *transferTracker) end(shard uint16) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.inProgress, shard)
}

// transferredWithin reports whether the shard had a planned transfer within the last d.
func (m *transferTracker) transferredWithin(shard uint16, d time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	last, moved := m.lastTransferAt[shard]
	return moved && time.Since(last) < d
}

// recordHandover records that the shard's leadership has been transferred to the member.
func (m *transferTracker) recordHandover(shard uint16, to string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.handovers[shard] = handover{to, time.Now()}
}

// countLeaderships returns how many shards a member leads: those that it has reported, plus recent transfers
// that the report does not include yet.
func (m *transferTracker) countLeaderships(name string, reported []uint16) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	leaderships := len(reported)
	for shard, g := range m.handovers {
		if g.to == name && time.Since(g.at) < reportDelay && !slices.Contains(reported, shard) {
			leaderships++
		}
	}
	return leaderships
}
