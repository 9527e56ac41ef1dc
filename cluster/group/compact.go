package group

import (
	"errors"
	"io/fs"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/store/raftlog"
	"quorumta/cluster/store/snapshot"
)

const (
	// The log is retained for a replica that makes no progress for shortRetention, or for
	// longRetention if a snapshot would be expensive: larger than both cheapSnapshotBytes and the
	// entries that the replica is missing.
	shortRetention     = 8 * time.Second
	longRetention      = time.Hour
	cheapSnapshotBytes = 64 << 20
	// transferGap is the longest pause between two chunks of a running snapshot transfer.
	transferGap = 30 * time.Second
)

// replicaLag is the applied index of a replica, and when it was last seen to make progress.
type replicaLag struct {
	applied      uint64
	progressedAt time.Time
}

// CompactLog takes a snapshot and deletes the log entries that no replica needs (PROTOCOL 9),
// along with the leftovers of snapshot transfers. It must not be called concurrently.
func (g *Group) CompactLog() {
	r, err := g.replica()
	var needed uint64
	switch {
	case err == nil:
		needed = g.firstNeeded(r.latestServers())
		applied, _ := g.o.State.Applied()
		if snapshotIndex, _ := g.o.Snapshots.LastIncluded(); applied > snapshotIndex && !r.hasPendingSnapshot() {
			r.takeSnapshot()
		}
		if g.o.LowOnDisk == nil || !g.o.LowOnDisk() {
			// This follows the snapshot, during which Raft may have opened the previous one for a follower.
			needed = min(needed, r.agent.OldestOpen())
		}
	case errors.Is(err, ErrStopped) && !g.isWitness():
		needed = math.MaxUint64 // a stopped replica serves no other
	default:
		return
	}
	g.chunks.pins.ReleaseUpTo(g.o.Shard, needed)
	err = errors.Join(g.deleteBefore(needed), g.fetcher.Discard(snapshot.PinIdleTimeout, g.removeIncoming))
	if err != nil && g.o.StoreErr() == nil && !errors.Is(err, raftlog.ErrDropped) {
		g.o.Log.Warn("failed to compact the log; the next pass will retry", "shard", g.o.Shard, "err", err)
	}
}

// LogBounds returns the log's first index, which is 0 if it is empty, and the index up to which CompactLog can
// delete entries once no other replica needs them.
func (g *Group) LogBounds() (first, applied uint64) {
	first, _ = g.o.Entries.FirstIndex()
	applied, _ = g.o.State.Applied()
	return first, applied
}

// releaseInstalledSnapshot closes the view of a snapshot transfer once all other replicas have reached it.
// CompactLog alone would be too late: it runs only between reclaim passes, and a pass waits for open views.
func (r *replica) releaseInstalledSnapshot() {
	g := r.g
	if !g.chunks.pins.Pinned(g.o.Shard) {
		return
	}
	slowest := uint64(math.MaxUint64)
	for _, s := range r.latestServers() {
		if s.ID != g.o.Self {
			applied, _ := g.o.PeerApplied(s.ID) // 0 if unknown
			slowest = min(slowest, applied)
		}
	}
	g.chunks.pins.ReleaseUpTo(g.o.Shard, slowest)
}

// firstNeeded returns the first entry that another replica may still need. That is the last
// one it has applied, against which the leader checks its log.
func (g *Group) firstNeeded(replicas []raft.Server) uint64 {
	own, _ := g.o.State.Applied()
	now := time.Now()
	transferred := g.chunks.pins.LastTransfer(g.o.Shard)
	needed := own
	slowest := own
	lagging := map[raft.ServerID]replicaLag{}
	for _, s := range replicas {
		if s.ID == g.o.Self {
			continue
		}
		applied, _ := g.o.PeerApplied(s.ID) // 0 if unknown
		if applied >= own {
			continue
		}
		l, seen := g.lags[s.ID]
		if !seen || l.applied != applied {
			l = replicaLag{applied, now}
		}
		if transferred.After(l.progressedAt) {
			l.progressedAt = transferred
		}
		lagging[s.ID] = l
		slowest = min(slowest, applied)
		// A witness has no snapshot to offer instead, so it never gives up (PROTOCOL 48).
		if g.isWitness() || now.Sub(transferred) < transferGap || g.retainsLogFor(l, now) {
			needed = min(needed, applied)
		}
	}
	g.lags = lagging
	g.appliedByAll.Store(max(g.appliedByAll.Load(), slowest))
	return needed
}

// retainsLogFor reports whether the log is still retained for a lagging replica. After shortRetention without progress,
// it is retained only if a snapshot would be expensive to send.
func (g *Group) retainsLogFor(l replicaLag, now time.Time) bool {
	switch stalled := now.Sub(l.progressedAt); {
	case stalled < shortRetention:
		return true
	case stalled >= longRetention || (g.o.LowOnDisk != nil && g.o.LowOnDisk()):
		return false
	}
	snapshotBytes, err := g.o.State.DiskBytes()
	return err != nil || snapshotBytes > max(cheapSnapshotBytes, g.o.Entries.BytesFrom(l.applied))
}

// deleteBefore deletes the log entries before index, as far as a snapshot of the durable state covers them. The entry
// at the snapshot's index stays, because it shows at the next start that the log continues from the snapshot.
func (g *Group) deleteBefore(index uint64) error {
	snapshotIndex, _ := g.o.Snapshots.LastIncluded()
	last, _ := g.o.Entries.Tail()
	keep := min(index, snapshotIndex, last)
	if keep <= 1 || g.o.State.Durable() < snapshotIndex {
		return nil
	}
	return g.o.Entries.DeleteRange(0, keep-1)
}

// removeIncoming deletes the partial download of a snapshot, if there is one.
func (g *Group) removeIncoming() error {
	disk, path := g.o.Snapshots.DownloadFile()
	if err := disk.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
