package cluster

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strings"

	"quorumta/cluster/control"
	"quorumta/cluster/disk"
	"quorumta/cluster/group"
	"quorumta/cluster/peers"
	"quorumta/cluster/store"
)

func (n *Node) newDiskWatch() (*disk.Watch, error) {
	return disk.New(disk.Options{
		Ages: func() (ages []disk.Age) {
			for _, r := range localOf(n).replicas.All() {
				age := r.DiskAge()
				ages = append(ages, disk.Age{Age: age, Leads: age > group.SlowDisk && (r.Status().Leads || r.Owes())})
			}
			return ages
		},
		Slow:    group.SlowDisk,
		Excused: func() bool { return n.mostAreSlow() || localOf(n).store.Waits() },
		Fail:    n.fatal,
		Free:    n.free,
		Floor:   n.o.FreeDisk,
		Others:  n.peers.Syncs,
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
		Low:       n.low,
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

// mostAreSlow reports whether a majority of the members has slow disks.
func (n *Node) mostAreSlow() bool {
	slow := n.peers.Slow()
	if n.disk.Slow() {
		slow++
	}
	return slow > (len(n.peers.Names())+1)/2
}

// ballastOf is how many bytes of disk are kept for the moment at which it is full, where a
// floor of free space is set.
func ballastOf(floor uint64) int64 { return int64(min(floor/8, 256<<20)) }

// free is the free space of the data directory's disk, bytes. The file system does not tell
// of a quota; writes that fail do.
func (n *Node) free() uint64 {
	if s := localOf(n).store; s != nil && s.Full() {
		return 0
	}
	usage, err := n.o.FS.GetDiskUsage(n.o.Dir)
	if err != nil {
		return math.MaxInt64 // a file system that cannot tell has no floor
	}
	return usage.AvailBytes
}

// Accepting reports whether new messages may be proposed to the shard: it has
// a leader in reach, does not retire, and a majority of its replicas is alive and above
// the floor of free disk. The error is ErrNotLeader, ErrRetires, ErrOneZone,
// ErrDiskFull or ErrNoSuchShard.
func (n *Node) Accepting(shard ShardID) error {
	s, ok := n.atlas.Now().Shard(shard)
	switch {
	case !ok || shard == 0:
		return fmt.Errorf("%w: %d", ErrNoSuchShard, shard)
	case s.Retiring:
		return fmt.Errorf("%w: %d", ErrRetires, shard)
	case n.err() != nil || n.Waiting() != nil:
		return fmt.Errorf("%w: %w", ErrNotLeader, cmp.Or(n.err(), n.Waiting(), ErrStarting))
	case n.disk.Slow() && n.Leader(shard) == n.o.Name: // the others need not wait for this disk
		return fmt.Errorf("%w: this node's disk is slow", ErrNotLeader)
	}
	if err := cmp.Or(n.reaches(shard), n.spreads(shard)); err != nil || n.o.FreeDisk == 0 {
		return err
	}
	if roomy, full := n.roomy(s); roomy <= len(s.Replicas)/2 && len(full) > 0 {
		return fmt.Errorf("%w: on %s", ErrDiskFull, strings.Join(full, " and "))
	}
	return nil
}

// unfit reports whether this node's disk is too full, or too slow beside those of the others, for
// it to lead.
func (n *Node) unfit() bool { return n.disk.Low() || n.disk.Slower() }

// low reports whether less disk is free than this node wants.
func (n *Node) low() bool { return n.o.FreeDisk > 0 && n.disk.Low() }

// roomy is how many of the nodes that replicate the shard are alive and have room, and the
// names of those that have none.
func (n *Node) roomy(s control.Shard) (roomy int, full []string) {
	for _, id := range s.Replicas {
		name := control.NameOf(id)
		free, alive := n.disk.Free(), true
		low := func() bool { return free < n.o.FreeDisk }
		if name != n.o.Name {
			var o peers.Peer
			o, alive = n.peers.Get(name)
			if free = o.Report.Free; o.Report.Witness {
				low = func() bool { return o.Report.Low }
			}
		}
		switch {
		case !alive:
		case low():
			full = append(full, name)
		default:
			roomy++
		}
	}
	return roomy, full
}

// rests reports whether this node's replica of the shard takes no entries for want of
// disk: hardly any is left, and the others are enough without it.
func (n *Node) rests(shard ShardID) bool {
	if n.o.FreeDisk == 0 || !n.disk.Scarce() {
		return false
	}
	s, ok := n.atlas.Now().Shard(shard)
	if !ok {
		return false
	}
	roomy, _ := n.roomy(s)
	return roomy > len(s.Replicas)/2
}

// reaches reports whether the shard has a leader that can propose now, as far
// as this node can tell.
func (n *Node) reaches(shard ShardID) error {
	leader := n.Leader(shard)
	if leader != n.o.Name {
		if !n.isResponsive(leader) {
			return fmt.Errorf("%w: no leader is reachable", ErrNotLeader)
		}
		return nil
	}
	r, err := localOf(n).group(shard)
	if err != nil {
		return err
	}
	if _, ok := r.Term(); !ok {
		return fmt.Errorf("%w: the leader is not active yet, or its lease has expired", ErrNotLeader)
	}
	return nil
}
