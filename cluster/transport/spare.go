package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

const (
	// sparePause is how long a follower that the majority has not needed gets no append. Where it
	// is needed after all, an entry waits so much longer at most.
	sparePause = 20 * time.Millisecond
	// spareEntries and spareBytes are from what size on an append is worth its sync, and no pause
	// follows. So a follower that is behind catches up at full speed.
	spareEntries = 32
	spareBytes   = 256 << 10
)

// spare pauses after an append of so many bytes whose entries were committed before the follower
// answered. Raft sends it nothing meanwhile, and then all that is new with one sync (PROTOCOL 57).
func (t *Transport) spare(id raft.ServerID, args *raft.AppendEntriesRequest, size int) {
	n := len(args.Entries)
	if n == 0 || n >= spareEntries || size >= spareBytes || t.o.Committed() < args.Entries[n-1].Index {
		return
	}
	if t.zoneOf(string(id)) != "" { // new mail may wait for it though it is committed
		return
	}
	select {
	case <-time.After(sparePause):
	case <-t.done:
	}
}
