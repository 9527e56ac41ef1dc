package faults

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
	"quorumta/internal/timeutil"
)

// memberJoins joins a new node, waits until it votes, and removes it again.
func memberJoins(ctx context.Context, r *round) error {
	m, err := r.join(ctx)
	if err != nil {
		return err
	}
	r.victimNames = append(r.victimNames, m.Name)
	if err := r.waitVoter(ctx, m.Name); err != nil {
		return err
	}
	if err := r.wait(ctx, r.o.faultDuration()/2); err != nil {
		return err
	}
	return r.leave(ctx, m)
}

// join adds a new member and waits until it is ready.
func (tb *testbed) join(ctx context.Context) (*member, error) {
	return tb.joinAs(ctx, "n"+strconv.Itoa(len(tb.members)+len(tb.formerMembers)+1))
}

// newHost gives a member a new network namespace.
func (tb *testbed) newHost(ctx context.Context, m *member) (err error) {
	m.host, err = tb.lab.Add(ctx, "h"+strconv.Itoa(len(tb.lab.Hosts)+1))
	return err
}

// joinAs adds a member with the given name, which may be that of a destroyed member, and waits until it is
// ready.
func (tb *testbed) joinAs(ctx context.Context, name string) (*member, error) {
	m, err := tb.startNewMember(ctx, name)
	if err != nil {
		return nil, err
	}
	return m, m.WaitReady(ctx)
}

// startNewMember admits and starts a member. flags are passed to init.
func (tb *testbed) startNewMember(ctx context.Context, name string, flags ...string) (*member, error) {
	m := &member{name: name}
	tb.members = append(tb.members, m)
	host := ""
	if tb.lab != nil {
		if err := tb.newHost(ctx, m); err != nil {
			return nil, err
		}
		host = m.host.Address.String()
	}
	err := tb.createDisk(ctx, m)
	if err == nil {
		m.Node, err = tb.trial.Cluster.Join(ctx, m.name, host, flags...)
	}
	if err != nil {
		return nil, err
	}
	tb.assignBinary(m)
	return m, m.Start()
}

// leave removes a member from the cluster and then stops it.
func (tb *testbed) leave(ctx context.Context, m *member) error {
	if err := tb.trial.Cluster.Remove(ctx, m.Node); err != nil {
		return err
	}
	tb.members = slices.DeleteFunc(tb.members, func(other *member) bool { return other == m })
	tb.formerMembers = append(tb.formerMembers, m)
	return nil
}

// waitVoter waits until a node has replicas and all of them are voters.
func (r *round) waitVoter(ctx context.Context, name string) error {
	for {
		var s harness.ClusterStatus
		err := r.trial.Cluster.Query(ctx, &s, "cluster", "status")
		votes, waits := s.CountReplicas(name)
		if err == nil && votes > 0 && waits == 0 {
			return nil
		}
		if !timeutil.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf("%s is a voter in %d shards and is still waiting in %d: %w", name, votes, waits, errors.Join(err, ctx.Err()))
		}
	}
}

// To need a snapshot, a node must miss more than a shard's log grows between compactions (256 MiB) plus the
// retained tail, which the testbed keeps small.
const (
	missedSize  = 20_000_000
	missedCount = 16 // for each shard
	// missedSender distinguishes these messages from the round's other mail.
	missedSender = "large@bench.example"
	// missedTimeout is the timeout for sending these messages.
	missedTimeout = time.Minute
	// lagTries is the number of attempts. With slow disks, some of the mail goes to other shards.
	lagTries = 3
)

// nodeLags keeps a node down until a shard's log has been compacted, so that it needs a snapshot.
func nodeLags(ctx context.Context, r *round) (err error) {
	v, err := r.pickLeaderOf(ctx, 0)
	if err != nil {
		return err
	}
	if err := r.injectFault(ctx, func() error { v.Kill(); return nil }, v); err != nil {
		return err
	}
	// Keep the large messages queued, because a small state is sent whole. The testbed retries every second, so
	// deferring the other mail too would add load for as long as the round lasts, and thereby prolong it.
	if err := r.setSinkMode(sink.Mode{Action: sink.Defer, Stage: sink.AtRcpt, Sender: missedSender}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.setSinkMode(sink.Mode{Delay: sink.Duration(hopDelay)})) }()
	for range lagTries {
		if err := r.forceLogCompaction(ctx); err != nil {
			return err
		}
		sent, err := r.catchUp(ctx, v)
		if err != nil {
			return err
		}
		if sent > 0 {
			r.note = fmt.Sprintf("%s was sent %d snapshots", v.Name, sent)
			return nil
		}
		v.Kill() // the missed mail was spread over several shards; try again
	}
	return fmt.Errorf("%s needed no snapshot", v.Name)
}

// catchUp starts a node, waits until it has applied all committed entries, and returns the number of snapshots
// sent to it.
func (r *round) catchUp(ctx context.Context, m *member) (sent int, err error) {
	var earlier harness.ClusterStatus
	if err := r.trial.Cluster.Query(ctx, &earlier, "cluster", "status"); err != nil {
		return 0, err
	}
	before, err := r.trial.Cluster.CountSnapshots(m.Name)
	if err != nil {
		return 0, err
	}
	if err := m.Start(); err != nil {
		return 0, err
	}
	if err := m.WaitReady(ctx); err != nil {
		return 0, err
	}
	for {
		var now harness.ClusterStatus
		err := r.trial.Cluster.Query(ctx, &now, "cluster", "status")
		lag := now.DescribeLag(earlier, m.Name)
		if err == nil && lag == "" {
			break
		}
		if !timeutil.Sleep(ctx, 200*time.Millisecond) {
			return 0, fmt.Errorf("%s is not catching up: %s: %w", m.Name, lag, errors.Join(err, ctx.Err()))
		}
	}
	after, err := r.trial.Cluster.CountSnapshots(m.Name)
	return after - before, err
}

// forceLogCompaction sends enough large messages to one node to make its shards compact their logs.
func (r *round) forceLogCompaction(ctx context.Context) error {
	author, shards, err := r.leaderOfFewestShards(ctx)
	if err != nil {
		return err
	}
	l, err := r.trial.NewLoad(load.Options{
		Targets: []string{author.SMTP}, Sessions: 4, Count: missedCount * int64(shards), Size: missedSize, Duration: missedTimeout, OnRecord: r.record,
		From: missedSender, DSN: r.o.Mixed,
	})
	if err != nil {
		return err
	}
	report := l.Run(ctx)
	if want := missedCount * int64(shards); report.Acknowledged < want {
		return fmt.Errorf("%s accepted only %d of %d large messages in %v: %v",
			author.Name, report.Acknowledged, want, missedTimeout, report.Rejections[:min(3, len(report.Rejections))])
	}
	return nil
}

// leaderOfFewestShards returns the running leader with the fewest shards, and their number. Mail that it
// accepts goes to these shards.
func (r *round) leaderOfFewestShards(ctx context.Context) (*member, int, error) {
	var s harness.ClusterStatus
	if err := r.trial.Cluster.Query(ctx, &s, "cluster", "status"); err != nil {
		return nil, 0, err
	}
	leaderships := map[string]int{}
	for _, shard := range s.Shards {
		leaderships[shard.Leader]++
	}
	var leastLoaded *member
	for _, m := range r.members {
		if n := leaderships[m.Name]; n > 0 && m.IsRunning() && (leastLoaded == nil || n < leaderships[leastLoaded.Name]) {
			leastLoaded = m
		}
	}
	if leastLoaded == nil {
		return nil, 0, errors.New("no shard has a leader")
	}
	return leastLoaded, leaderships[leastLoaded.Name], nil
}

// diskWiped deletes a leader's data, checks that the node refuses to start, and rejoins it.
func diskWiped(ctx context.Context, r *round) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	err = r.injectFault(ctx, func() error {
		v.Kill()
		return os.RemoveAll(r.dataDir(v))
	}, v)
	if err != nil {
		return err
	}
	if err := v.Start(); err != nil {
		return err
	}
	if r.becomesReady(ctx, v) {
		v.Kill()
		return fmt.Errorf("%s started on an empty disk", v.Name)
	}
	if err := r.wait(ctx, r.o.faultDuration()/2); err != nil {
		return err
	}
	return r.rejoin(ctx, v)
}

// becomesReady reports whether a started node becomes ready within the hold time, and kills it if not.
func (r *round) becomesReady(ctx context.Context, m *member) bool {
	holdCtx, cancel := context.WithTimeout(ctx, r.o.faultDuration())
	defer cancel()
	if m.WaitReady(holdCtx) == nil {
		return true
	}
	m.Kill()
	return false
}

// rejoin readmits a node that has lost its data and waits until it votes.
func (r *round) rejoin(ctx context.Context, m *member) error {
	if err := r.trial.Cluster.Rejoin(ctx, m.Node); err != nil {
		return err
	}
	return r.waitVoter(ctx, m.Name)
}

// diskDamaged kills a leader, flips a bit in one of its files and restarts it. If the node or a replica then
// stops, the node is wiped and rejoined.
func diskDamaged(ctx context.Context, r *round) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	err = r.injectFault(ctx, func() error {
		v.Kill()
		path, err := r.flipRandomBit(r.dataDir(v))
		r.note = "a bit in " + path
		return err
	}, v)
	if err != nil {
		return err
	}
	if err := v.Start(); err != nil {
		return err
	}
	if r.becomesReady(ctx, v) {
		// Corruption may be detected only when the data is read. The command fails if that stops the node, and
		// the comparison at the end of the round reports any other problem.
		_, _ = v.Command(ctx, "cluster", "digest", "--deep")
		if err := r.waitFaultDuration(ctx); err != nil {
			return err
		}
	}
	stopped, err := r.describeStopped(ctx, v)
	if err != nil {
		return err
	}
	if stopped == "" {
		r.note += " was flipped, and the node is still running"
		return nil
	}
	r.note += " was flipped, and " + stopped + " stopped"
	v.Kill()
	if err := os.RemoveAll(r.dataDir(v)); err != nil {
		return err
	}
	return r.rejoin(ctx, v)
}

// describeStopped names the stopped part of a node (the node itself or a replica), or returns "" if all is
// running.
func (r *round) describeStopped(ctx context.Context, m *member) (string, error) {
	if !m.IsRunning() {
		return "the node", nil
	}
	var s harness.ClusterStatus
	if err := m.Query(ctx, &s, "cluster", "status"); err != nil && m.IsRunning() {
		return "", err
	}
	if !m.IsRunning() { // it exited during the query
		return "the node", nil
	}
	for _, shard := range s.Shards {
		if shard.Stopped != "" {
			return fmt.Sprintf("its replica of shard %d", shard.ID), nil
		}
	}
	return "", nil
}

// flipRandomBit flips one bit in a random file under dir and returns a description of the location.
func (r *round) flipRandomBit(dir string) (string, error) {
	var files []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		if info, err := d.Info(); err == nil && info.Size() > 0 && d.Name() != "LOCK" {
			files = append(files, path)
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	if len(files) == 0 {
		return "", fmt.Errorf("there are no files in %s", dir)
	}
	path := files[r.random.IntN(len(files))]
	text, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	at := r.random.IntN(len(text))
	text[at] ^= 1 << r.random.IntN(8)
	name, err := filepath.Rel(dir, path)
	return fmt.Sprintf("%s at offset %d of %d", name, at, len(text)), errors.Join(err, os.WriteFile(path, text, 0o600))
}

// dataDir returns a member's data directory.
func (tb *testbed) dataDir(m *member) string {
	if m.disk != nil {
		return filepath.Join(m.disk.Dir, "data")
	}
	return filepath.Join(filepath.Dir(m.Config), "data")
}
