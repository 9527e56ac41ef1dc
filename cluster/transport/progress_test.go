package transport

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Only responses in the leader's own term count as a follower's progress.
func TestProgressTracksAcknowledgementsPerTerm(t *testing.T) {
	const timeout = time.Second
	remote, now := []raft.ServerID{"n3"}, time.Unix(1000, 0)
	accept := func(p *Progress, id raft.ServerID, term, before uint64, entries int) {
		p.recordAccepted(id, &raft.AppendEntriesRequest{Term: term, PrevLogEntry: before, Entries: make([]*raft.Log, entries)}, now)
	}
	var p Progress
	accept(&p, "n3", 2, 90, 10)
	accept(&p, "n3", 2, 0, 0) // a heartbeat
	accept(&p, "n2", 2, 100, 50)
	if !p.AnyAcknowledged(2, 100, remote) || p.AnyAcknowledged(2, 101, remote) ||
		p.AnyAcknowledged(3, 1, remote) || !p.AnyAcknowledged(2, 150, []raft.ServerID{"n2", "n3"}) {
		t.Errorf("AnyAcknowledged() does not match the acknowledged appends: %+v", p.peers)
	}
	changed := p.Changed()
	accept(&p, "n3", 2, 100, 1)
	select {
	case <-changed:
	default:
		t.Error("Changed() was not closed when a follower advanced")
	}
	accept(&p, "n3", 1, 500, 1)
	if p.AnyAcknowledged(2, 102, remote) {
		t.Error("AnyAcknowledged() counts a response from an older term")
	}
	now = now.Add(2 * timeout)
	accept(&p, "n2", 2, 151, 0)
	if p.AnyKeepingUp(2, 151, remote, now, timeout) || !p.AnyKeepingUp(2, 151, []raft.ServerID{"n2"}, now, timeout) {
		t.Error("AnyKeepingUp() must be false for an unresponsive follower and true for a responsive one")
	}
	accept(&p, "n3", 2, 0, 0)
	if !p.AnyKeepingUp(2, 151, remote, now, timeout) || p.AnyKeepingUp(2, 151+2*maxLag, remote, now, timeout) {
		t.Error("AnyKeepingUp() must be true for a small lag and false for a large one")
	}
	if !p.AnyKeepingUp(3, 151, remote, now, timeout) || p.AnyKeepingUp(3, 151, nil, now, timeout) {
		t.Error("AnyKeepingUp() in a new term must be true with followers and false without")
	}
}
