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

	"quorumta/bench/proc"
	"quorumta/bench/sink"
	"quorumta/bench/trial"
)

// Machines that move, or are lost for good. The steps are those of docs/high-availability.md.

// memberMoves stops a node and starts it at another address, of which the others are not told.
func memberMoves(ctx context.Context, r *round) error {
	m := r.some(1)[0]
	r.victim = append(r.victim, m.Name)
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
	err := trial.Wait(ctx, "the others to find "+m.Name, 500*time.Millisecond, func() (bool, error) {
		var s proc.Status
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
	return r.wait(ctx, r.o.hold()/2)
}

// memberReplaced has a leader die for good, and a new machine join under its name.
func memberReplaced(ctx context.Context, r *round) error {
	v, err := r.leader(ctx)
	if err != nil {
		return err
	}
	if err := kill(ctx, r, v); err != nil {
		return err
	}
	if err := r.lose(v); err != nil {
		return err
	}
	if _, err := r.joinAs(ctx, v.name); err != nil {
		return err
	}
	return r.waitVoter(ctx, v.name)
}

// lose kills a member and takes its data away. Its folder, with the log, gets another name.
func (b *bed) lose(m *member) error {
	m.Kill()
	b.trial.Cluster.Forget(m.Node)
	b.members = slices.DeleteFunc(b.members, func(other *member) bool { return other == m })
	b.former = append(b.former, m)
	if err := os.RemoveAll(b.data(m)); err != nil {
		return err
	}
	folder := filepath.Dir(m.Config)
	kept := folder + ".lost" + strconv.Itoa(len(b.former))
	log := filepath.Join(kept, filepath.Base(m.LogFile))
	b.logRead[log] = b.logRead[m.LogFile]
	delete(b.logRead, m.LogFile)
	m.LogFile = log
	return os.Rename(folder, kept)
}

// gather has the next hop refuse connections for a while, so that mail waits and none is under way.
func (r *round) gather(ctx context.Context) error {
	if err := r.sink(sink.Mode{Action: sink.Refuse}); err != nil {
		return err
	}
	return r.wait(ctx, r.o.hold()/2)
}

// release lets go what was restored or recovered, to a next hop that is back.
func (r *round) release(ctx context.Context) error {
	var c proc.Count
	if err := r.trial.Cluster.Query(ctx, &c, "queue", "count"); err != nil {
		return err
	}
	r.note = fmt.Sprintf("%d messages waited", c.Total)
	if err := r.sink(sink.Mode{Delay: sink.Duration(hopTakes)}); err != nil {
		return err
	}
	return r.administer(ctx, "queue", "release", "--restored")
}

// restore makes a backup of waiting mail, loses all data, and founds a new cluster from the backup.
// The clients end before it: a backup does not have what comes later.
func restore(ctx context.Context, r *round) error {
	if err := r.gather(ctx); err != nil {
		return err
	}
	r.endLoad()
	file := filepath.Join(r.dir, "backup")
	if err := r.administer(ctx, "cluster", "backup", file); err != nil {
		return err
	}
	r.trial.Cluster.Kill()
	var hosts []string
	for i, m := range r.members {
		if err := os.RemoveAll(r.data(m)); err != nil {
			return err
		}
		if m.name = "n" + strconv.Itoa(i+1); m.host != nil {
			hosts = append(hosts, m.host.Address.String())
		}
	}
	c, err := r.trial.Cluster.Anew(ctx, filepath.Join(r.dir, "restored"), hosts)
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
	if err := r.trial.WaitLed(ctx); err != nil {
		return err
	}
	return r.release(ctx)
}

// recoverFromOne loses all nodes but the first, which becomes a cluster of its own, and has new
// ones join. A minority goes first: from then on the survivor is part of every majority, and has all
// that is acknowledged.
func recoverFromOne(ctx context.Context, r *round) error {
	if err := r.gather(ctx); err != nil {
		return err
	}
	survivor, others := r.members[0], slices.Clone(r.members[1:])
	spare := len(r.members) - r.majority()
	for _, lost := range [][]*member{others[:spare], others[spare:]} {
		for _, m := range lost {
			r.victim = append(r.victim, m.Name)
			if err := r.lose(m); err != nil {
				return err
			}
		}
		if err := r.wait(ctx, r.o.hold()/2); err != nil {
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
