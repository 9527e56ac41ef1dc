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

// newDiskWatch creates the monitor for the latency and free space of this node's disk.
func (n *Node) newDiskWatch() (*health.DiskMonitor, error) {
	return health.NewDiskMonitor(health.DiskOptions{
		Ages: func() (ages []health.PendingWrite) {
			for _, r := range localOf(n).replicas.All() {
				age := r.DiskAge()
				ages = append(ages, health.PendingWrite{Age: age, Leads: age > group.SlowDiskAge && (r.Status().Leads || r.HasUnsyncedEntries())})
			}
			return ages
		},
		Slow:    group.SlowDiskAge,
		Excused: func() bool { return n.majorityHasSlowDisks() || localOf(n).store.Waits() },
		Fail:    n.fatal,
		Free:    n.freeDiskBytes,
		Floor:   n.o.FreeDisk,
		Others:  n.peers.SyncLatencies,
		Dir:     n.o.Dir,
		Log:     n.o.Log,
		Meter:   n.o.Meter,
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
		Low:       n.lowOnDisk,
		Slow:      n.disk.Slow,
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
	slow := n.peers.Slow()
	if n.disk.Slow() {
		slow++
	}
	return slow > (len(n.peers.Names())+1)/2
}

// DisksStalled reports whether slow disks leave a shard without a quorum that can store entries. Its leader may stay in
// office meanwhile (PROTOCOL 30), so Accepting can still succeed.
func (n *Node) DisksStalled(shard ShardID) bool {
	s, _ := n.clusterMap.Current().Shard(shard)
	var fast, slow int
	for _, id := range s.Replicas {
		isSlow := n.disk.Slow()
		if name := control.NameOf(id); name != n.o.Name {
			peer, alive := n.peers.Get(name)
			if !alive {
				continue
			}
			isSlow = peer.Report.Slow
		}
		if isSlow {
			slow++
		} else {
			fast++
		}
	}
	return slow > 0 && fast <= len(s.Replicas)/2
}

// ballastSize returns how many bytes to reserve for use when the disk is full, given the configured minimum
// free space.
func ballastSize(floor uint64) int64 { return int64(min(floor/8, 256<<20)) }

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

// Accepting returns nil if new messages may be proposed to the shard: it has a reachable leader, is not
// retiring, and a majority of its replicas are alive and have the minimum free space. Otherwise the error is
// ErrNotLeader, ErrShardRetiring, ErrOneZone, ErrDiskFull or ErrNoSuchShard.
func (n *Node) Accepting(shard ShardID) error {
	s, ok := n.clusterMap.Current().Shard(shard)
	switch {
	case !ok || shard == 0:
		return fmt.Errorf("shard %d: %w", shard, ErrNoSuchShard)
	case s.Retiring:
		return fmt.Errorf("shard %d: %w", shard, ErrShardRetiring)
	case n.failure() != nil || n.Waiting() != nil:
		return errutil.Mark(cmp.Or(n.failure(), n.Waiting(), ErrStarting), group.ErrNotLeader)
	case n.disk.Slow() && n.Leader(shard) == n.o.Name: // other shards need not wait for this disk
		return errutil.Mark(errors.New("this node's disk is too slow to accept mail for the shard"), group.ErrNotLeader)
	}
	if err := cmp.Or(n.checkLeaderReachable(shard), n.checkSecondZone(shard)); err != nil || n.o.FreeDisk == 0 {
		return err
	}
	if withSpace, full := n.countReplicasWithSpace(s, false); withSpace <= len(s.Replicas)/2 && len(full) > 0 {
		return fmt.Errorf("%w (%s)", ErrDiskFull, strings.Join(full, " and "))
	}
	return nil
}

// NearlyFull reports whether Accepting would return ErrDiskFull if the minimum free space were a quarter higher.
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
func (n *Node) ineligibleToLead() bool { return n.disk.Low() || n.disk.Slower() || n.lacksKeysToLead() }

// lowOnDisk reports whether free space is below the configured minimum.
func (n *Node) lowOnDisk() bool { return n.o.FreeDisk > 0 && n.disk.Low() }

// nearlyLowOnDisk reports whether free space is less than a quarter above the configured minimum.
func (n *Node) nearlyLowOnDisk() bool { return n.disk.Free() < n.o.FreeDisk+n.o.FreeDisk/4 }

// countReplicasWithSpace returns how many of the shard's replicas are on live nodes with enough free space,
// and the names of the live nodes that lack it. withMargin also requires the margin of nearlyLowOnDisk.
func (n *Node) countReplicasWithSpace(s control.Shard, withMargin bool) (withSpace int, full []string) {
	for _, id := range s.Replicas {
		name := control.NameOf(id)
		low := n.disk.Low() || (withMargin && n.nearlyLowOnDisk())
		if name != n.o.Name {
			peer, alive := n.peers.Get(name)
			if !alive {
				continue
			}
			low = peer.Report.Low || (withMargin && peer.Report.NearlyLow) // each node has its own minimum
		}
		if low {
			full = append(full, name)
		} else {
			withSpace++
		}
	}
	return withSpace, full
}

// pausedForSpace reports whether this node's replica of the shard should reject new entries: the disk is
// almost full, and the other replicas form a quorum without it.
func (n *Node) pausedForSpace(shard ShardID) bool {
	if n.o.FreeDisk == 0 || !n.disk.CriticallyLow() {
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
		if !n.isResponsive(leader) || (open && (r.LeaderFailed() || (r.Silent(time.Second) && n.peers.Overdue(leader)))) {
			return errutil.Mark(errors.New("the shard has no reachable leader"), group.ErrNotLeader)
		}
		return nil
	}
	if !open || !r.MayPropose() {
		return errutil.Mark(errors.New("this node leads the shard, but is still taking over or has lost contact with a quorum"), group.ErrNotLeader)
	}
	return nil
}
