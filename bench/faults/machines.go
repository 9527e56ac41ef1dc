package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/sink"
)

// This file has the faults in which machines move or are lost permanently. The steps follow
// docs/high-availability.md.

// memberMoves stops a node and restarts it at a new address without notifying the others.
func memberMoves(ctx context.Context, r *round) error {
	m := r.pickMembers(1)[0]
	r.victimNames = append(r.victimNames, m.Name)
	if err := m.Stop(ctx); err != nil {
		return err
	}
	if err := r.newHost(ctx, m); err != nil {
		return err
	}
	if err := errors.Join(m.Move(m.host.Address.String()), m.Start()); err != nil {
		return err
	}
	other := r.members[slices.IndexFunc(r.members, func(o *member) bool { return o != m })]
	err := harness.WaitFor(ctx, "the other nodes to reach "+m.Name, 500*time.Millisecond, func() (bool, error) {
		var s harness.ClusterStatus
		if other.Query(ctx, &s, "cluster", "status") != nil {
			return false, nil
		}
		for _, n := range s.Nodes {
			if n.Name == m.Name {
				return n.Alive && n.Address == m.Cluster, nil
			}
		}
		return false, nil
	})
	if err != nil {
		return err
	}
	return r.wait(ctx, r.o.faultDuration()/2)
}

// memberReplaced destroys a leader and joins a new machine under its name.
func memberReplaced(ctx context.Context, r *round) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	if err := kill(ctx, r, v); err != nil {
		return err
	}
	if err := r.destroy(v); err != nil {
		return err
	}
	if _, err := r.joinAs(ctx, v.name); err != nil {
		return err
	}
	return r.waitVoter(ctx, v.name)
}

// destroy kills a member and deletes its data. It keeps the log by renaming the member's directory.
func (tb *testbed) destroy(m *member) error {
	m.Kill()
	tb.trial.Cluster.Forget(m.Node)
	tb.members = slices.DeleteFunc(tb.members, func(other *member) bool { return other == m })
	tb.formerMembers = append(tb.formerMembers, m)
	if err := os.RemoveAll(tb.dataDir(m)); err != nil {
		return err
	}
	dir := filepath.Dir(m.Config)
	lostDir := dir + ".lost" + strconv.Itoa(len(tb.formerMembers))
	log := filepath.Join(lostDir, filepath.Base(m.LogFile))
	tb.logBytesRead[log] = tb.logBytesRead[m.LogFile]
	delete(tb.logBytesRead, m.LogFile)
	m.LogFile = log
	return os.Rename(dir, lostDir)
}

// buildBacklog makes the next hop refuse connections and waits, so that mail is queued and none is in flight.
func (r *round) buildBacklog(ctx context.Context) error {
	if err := r.setSinkMode(sink.Mode{Action: sink.Refuse}); err != nil {
		return err
	}
	return r.wait(ctx, r.o.faultDuration()/2)
}

// release brings the next hop back and releases the restored or recovered mail.
func (r *round) release(ctx context.Context) error {
	var c harness.QueueCount
	if err := r.trial.Cluster.Query(ctx, &c, "queue", "count"); err != nil {
		return err
	}
	r.note = fmt.Sprintf("%d messages were queued", c.Total)
	if err := r.setSinkMode(sink.Mode{Delay: sink.Duration(hopDelay)}); err != nil {
		return err
	}
	return r.runCommand(ctx, "queue", "release", "--restored")
}

// restore backs up queued mail, deletes all data, and bootstraps a new cluster from the backup. The load stops
// first, because later mail would not be in the backup.
func restore(ctx context.Context, r *round) error {
	if err := r.buildBacklog(ctx); err != nil {
		return err
	}
	r.endLoad()
	file := filepath.Join(r.dir, "backup")
	if err := r.runCommand(ctx, "cluster", "backup", file); err != nil {
		return err
	}
	r.trial.Cluster.Kill()
	var hosts []string
	for i, m := range r.members {
		if err := os.RemoveAll(r.dataDir(m)); err != nil {
			return err
		}
		m.name = "n" + strconv.Itoa(i+1)
		if m.host != nil {
			hosts = append(hosts, m.host.Address.String())
		}
	}
	c, err := r.trial.Cluster.Recreate(ctx, filepath.Join(r.dir, "restored"), hosts)
	if err != nil {
		return err
	}
	r.trial.Cluster = c
	for i, n := range c.Nodes {
		r.members[i].Node = n
	}
	if err := errors.Join(c.Restore(ctx, file), os.Remove(file)); err != nil {
		return err
	}
	if err := c.Start(ctx); err != nil {
		return err
	}
	if err := r.mixVersions(ctx); err != nil {
		return err
	}
	if err := r.trial.WaitBalanced(ctx); err != nil {
		return err
	}
	return r.release(ctx)
}

// recoverFromOne destroys all nodes but the first, recovers the cluster from it, and joins new nodes. A
// minority is destroyed first, so that the survivor is in every later quorum and has all acknowledged mail.
func recoverFromOne(ctx context.Context, r *round) error {
	if err := r.buildBacklog(ctx); err != nil {
		return err
	}
	survivor := r.members[0]
	others := slices.Clone(r.members[1:])
	spare := len(r.members) - r.majority()
	for _, lost := range [][]*member{others[:spare], others[spare:]} {
		for _, m := range lost {
			r.victimNames = append(r.victimNames, m.Name)
			if err := r.destroy(m); err != nil {
				return err
			}
		}
		if err := r.wait(ctx, r.o.faultDuration()/2); err != nil {
			return err
		}
	}
	if err := survivor.Stop(ctx); err != nil {
		return err
	}
	if _, err := survivor.Command(ctx, "recover", "--i-know-what-may-be-lost"); err != nil {
		return err
	}
	if err := survivor.Start(); err != nil {
		return err
	}
	if err := survivor.WaitReady(ctx); err != nil {
		return err
	}
	if err := r.release(ctx); err != nil {
		return err
	}
	for range others {
		m, err := r.join(ctx)
		if err != nil {
			return err
		}
		if err := r.waitVoter(ctx, m.Name); err != nil {
			return err
		}
	}
	return nil
}
