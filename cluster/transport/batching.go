package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

const (
	// batchPause is how long a follower that was not needed for the quorum gets no further append. It is also
	// the longest added delay if that follower becomes needed.
	batchPause = 20 * time.Millisecond
	// An append with at least batchEntries entries or batchBytes bytes is worth its sync, and is not followed
	// by a pause. A lagging follower therefore catches up at full speed.
	batchEntries = 32
	batchBytes   = 256 << 10
)

// pauseIfNotNeeded pauses after a small append whose entries were committed before the follower responded.
// Raft sends it nothing meanwhile, and then sends all new entries with one sync (PROTOCOL 57).
func (t *Transport) pauseIfNotNeeded(id raft.ServerID, args *raft.AppendEntriesRequest, size int) {
	n := len(args.Entries)
	if n == 0 || n >= batchEntries || size >= batchBytes || t.o.CommitIndex() < args.Entries[n-1].Index {
		return
	}
	if t.remoteZoneOf(string(id)) != "" { // new mail may wait for another zone even after the commit
		return
	}
	select {
	case <-time.After(batchPause):
	case <-t.done:
	}
}
