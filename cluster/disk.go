package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/cluster/store"
	"quorumta/internal/errutil"
)

// newDiskMonitor creates the monitor for the latency and free space of this node's disk.
func (n *Node) newDiskMonitor() (*health.DiskMonitor, error) {
	return health.NewDiskMonitor(health.DiskOptions{
		PendingWrites: func() (ages []health.PendingWrite) {
			for _, r := range localOf(n).replicas.All() {
				age := r.OldestPendingIO()
				ages = append(ages, health.PendingWrite{Age: age, IsLeader: age > group.SlowDiskAge && (r.Status().IsLeader || r.HasUnsyncedEntries())})
			}
			return ages
		},
		SlowThreshold:     group.SlowDiskAge,
		IsStallTolerated:  func() bool { return n.majorityHasSlowDisks() || localOf(n).store.IsWaitingForSpace() },
		Fail:              n.fatal,
		FreeBytes:         n.freeDiskBytes,
		MinFreeBytes:      n.o.MinFreeBytes,
		PeerSyncLatencies: n.peers.SyncLatencies,
		Dir:               n.o.Dir,
		Log:               n.o.Log,
		Meter:             n.o.Meter,
	})
}

// reclaim frees the disk space of deleted data until ctx ends (PROTOCOL 9 and 10).
func (n *Node) reclaim(ctx context.Context) {
	localOf(n).store.Reclaim(ctx, store.ReclaimOptions{
		CompactLogs: func() {
			for _, r := range localOf(n).replicas.All() {
				r.CompactLog()
			}
		},
		StepBytes: n.o.reclaimStep(),
		LowOnDisk: n.lowOnDisk,
		SlowDisk:  n.disk.IsSlow,
	})
}

// reclaimStep returns the growth of all logs after which bulk files are collected. A larger
// step gives mail more time to leave before its content is moved; a witness holds no mail.
func (o *Options) reclaimStep() int64 {
	if o.Witness {
		return o.SnapshotBytes
	}
	return max(o.TrailingBytes, o.SnapshotBytes)
}

// majorityHasSlowDisks reports whether a majority of the members have slow disks.
func (n *Node) majorityHasSlowDisks() bool {
	slow := n.peers.CountSlowDisks()
	if n.disk.IsSlow() {
		slow++
	}
	return slow > (len(n.peers.Names())+1)/2
}

// DisksStalled reports whether slow disks leave a shard without a quorum that can store entries. Its leader may keep
// leading meanwhile (PROTOCOL 30), so CheckAccepting can still succeed.
func (n *Node) DisksStalled(shard ShardID) bool {
	s, _ := n.clusterMap.Current().Shard(shard)
	var fastCount, slowCount int
	for _, id := range s.Replicas {
		isSlow := n.disk.IsSlow()
		if name := control.NameOf(id); name != n.o.Name {
			peer, alive := n.peers.Get(name)
			if !alive {
				continue
			}
			isSlow = peer.Report.SlowDisk
		}
		if isSlow {
			slowCount++
		} else {
			fastCount++
		}
	}
	return slowCount > 0 && fastCount <= len(s.Replicas)/2
}

// ballastSize returns how many bytes to reserve for use when the disk is full, given the configured minimum
// free space.
func ballastSize(minFreeBytes uint64) int64 { return int64(min(minFreeBytes/8, 256<<20)) }

// freeDiskBytes returns the free space on the data directory's disk. It returns 0 after a write has failed for
// lack of space, because the file system's figures do not reflect quotas.
func (n *Node) freeDiskBytes() uint64 {
	if s := localOf(n).store; s != nil && s.Full() {
		return 0
	}
	usage, err := n.o.FS.GetDiskUsage(n.o.Dir)
	if err != nil {
		return math.MaxInt64 // the minimum cannot be enforced on this file system
	}
	return usage.AvailBytes
}

// CheckAccepting returns nil if new messages may be proposed to the shard: it has a reachable leader, is not
// retiring, and a majority of its replicas are alive and have the minimum free space. Otherwise the error is
// ErrNotLeader, ErrShardRetiring, ErrOneZone, ErrDiskFull or ErrNoSuchShard.
func (n *Node) CheckAccepting(shard ShardID) error {
	s, ok := n.clusterMap.Current().Shard(shard)
	switch {
	case !ok || shard == 0:
		return fmt.Errorf("shard %d: %w", shard, ErrNoSuchShard)
	case s.Retiring:
		return fmt.Errorf("shard %d: %w", shard, ErrShardRetiring)
	case n.failure() != nil || n.StartupWaitReason() != nil:
		return errutil.Mark(cmp.Or(n.failure(), n.StartupWaitReason(), ErrStarting), group.ErrNotLeader)
	case n.disk.IsSlow() && n.Leader(shard) == n.o.Name: // other shards need not wait for this disk
		return errutil.Mark(errors.New("this node's disk is too slow to accept mail for the shard"), group.ErrNotLeader)
	}
	if err := cmp.Or(n.checkLeaderReachable(shard), n.checkSecondZone(shard)); err != nil || n.o.MinFreeBytes == 0 {
		return err
	}
	if withSpace, full := n.countReplicasWithSpace(s, false); withSpace <= len(s.Replicas)/2 && len(full) > 0 {
		return fmt.Errorf("%w (%s)", ErrDiskFull, strings.Join(full, " and "))
	}
	return nil
}

// NearlyFull reports whether CheckAccepting would return ErrDiskFull if the minimum free space were a quarter higher.
func (n *Node) NearlyFull(shard ShardID) bool {
	s, ok := n.clusterMap.Current().Shard(shard)
	if !ok {
		return false
	}
	withSpace, full := n.countReplicasWithSpace(s, true)
	return withSpace <= len(s.Replicas)/2 && len(full) > 0
}

// ineligibleToLead reports whether this node should not lead: its disk is too full, or too slow compared with the
// other members' disks, or it lacks an encryption key.
func (n *Node) ineligibleToLead() bool {
	return n.disk.IsLowOnSpace() || n.disk.IsSlowerThanPeers() || n.lacksKeysToLead()
}

// lowOnDisk reports whether free space is below the configured minimum.
func (n *Node) lowOnDisk() bool { return n.o.MinFreeBytes > 0 && n.disk.IsLowOnSpace() }

// nearlyLowOnDisk reports whether free space is less than a quarter above the configured minimum.
func (n *Node) nearlyLowOnDisk() bool {
	return n.disk.FreeBytes() < n.o.MinFreeBytes+n.o.MinFreeBytes/4
}

// countReplicasWithSpace returns how many of the shard's replicas are on live nodes with enough free space,
// and the names of the live nodes that lack it. withMargin also requires the margin of nearlyLowOnDisk.
func (n *Node) countReplicasWithSpace(s control.Shard, withMargin bool) (withSpace int, fullNodes []string) {
	for _, id := range s.Replicas {
		name := control.NameOf(id)
		low := n.disk.IsLowOnSpace() || (withMargin && n.nearlyLowOnDisk())
		if name != n.o.Name {
			peer, alive := n.peers.Get(name)
			if !alive {
				continue
			}
			low = peer.Report.LowOnDisk || (withMargin && peer.Report.NearlyLowOnDisk) // each node has its own minimum
		}
		if low {
			fullNodes = append(fullNodes, name)
		} else {
			withSpace++
		}
	}
	return withSpace, fullNodes
}

// pausedForSpace reports whether this node's replica of the shard should reject new entries: the disk is
// almost full, and the other replicas form a quorum without it.
func (n *Node) pausedForSpace(shard ShardID) bool {
	if n.o.MinFreeBytes == 0 || !n.disk.IsCriticallyLow() {
		return false
	}
	s, ok := n.clusterMap.Current().Shard(shard)
	if !ok {
		return false
	}
	withSpace, _ := n.countReplicasWithSpace(s, false)
	return withSpace > len(s.Replicas)/2
}

// checkLeaderReachable returns an error unless, as far as this node knows, the shard has a leader that can
// propose entries now.
func (n *Node) checkLeaderReachable(shard ShardID) error {
	r, open := localOf(n).replicas.Get(shard)
	if leader := n.Leader(shard); leader != n.o.Name {
		// A replica that has just started suspects its leader late or not at all, so silence counts too.
		if !n.isResponsive(leader) || (open && (r.LeaderFailed() || (r.LeaderSilentFor(time.Second) && n.peers.IsOverdue(leader)))) {
			return errutil.Mark(errors.New("the shard has no reachable leader"), group.ErrNotLeader)
		}
		return nil
	}
	if !open || !r.MayPropose() {
		return errutil.Mark(errors.New("this node leads the shard, but is still taking over or has lost contact with a quorum"), group.ErrNotLeader)
	}
	return nil
}
