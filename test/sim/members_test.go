package sim_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/cluster/health"
	"quorumta/internal/formatversion"
)

// maxMembers is the largest cluster that the operator builds.
const maxMembers = 5

// operator makes one membership change at a time while other faults continue, and retries refused commands.
// The Cluster's owner drives it by calling advance periodically.
type operator struct {
	cluster *Cluster
	random  *rand.Rand
	named   int    // number of names used; only a wiped node reuses its name
	joined  int    // nodes that have joined so far
	change  string // description of the change in progress
	steps   []step // its remaining steps
}

// step is part of a change. It is polled until it returns true and must not block.
type step func() (done bool)

// begin starts a change, unless one is in progress.
func (o *operator) begin(desc string, steps ...step) {
	if o.busy() {
		o.cluster.log.logf("skipping %s: the operator is still trying to %s", desc, o.change)
		return
	}
	o.cluster.log.logf("change: %s", desc)
	// Each change first waits for the cluster to settle: a second disk must not be lost before the first one's
	// replicas are rebuilt.
	o.change, o.steps = desc, slices.Concat([]step{o.awaitStable()}, steps)
}

func (o *operator) busy() bool { return len(o.steps) > 0 }

// advance runs the steps that can complete now.
func (o *operator) advance() {
	for o.busy() && o.steps[0]() {
		if o.steps = o.steps[1:]; !o.busy() {
			o.cluster.log.logf("changed: %s", o.change)
		}
	}
}

// do returns a step that calls f and completes at once.
func do(f func()) step { return func() bool { f(); return true } }

// awaitStable returns a step that waits until all replicas have been correctly placed for 3 seconds.
func (o *operator) awaitStable() step {
	const while, interval = 3 * time.Second, 500 * time.Millisecond
	var since, next time.Time
	return func() bool {
		now := time.Now()
		if now.Before(next) {
			return false
		}
		next = now.Add(interval)
		if o.cluster.checkPlacement() != nil {
			since = time.Time{}
			return false
		}
		if since.IsZero() {
			since = now
		}
		return now.Sub(since) >= while
	}
}

// command returns a step that runs f on a random member other than except, retrying until it succeeds.
func (o *operator) command(except string, f func(ctx context.Context, node *cluster.Node) error) step {
	const timeout, pause = 15 * time.Second, time.Second
	var resp chan error
	var next time.Time
	return func() bool {
		select {
		case err := <-resp: // answer is nil while no call is in progress
			if err == nil {
				return true
			}
			o.cluster.log.logf("to %s: %v", o.change, err)
			resp, next = nil, time.Now().Add(pause)
		default:
		}
		if resp != nil || time.Now().Before(next) {
			return false
		}
		p := o.randomProcess(except)
		if p == nil || !p.gate.enter() {
			return false
		}
		queried := make(chan error, 1)
		resp = queried
		go func() {
			defer p.gate.inside.Done()
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			err := f(ctx, p.node)
			if err == nil && p.dead.Load() { // it may have written to a disk that is now discarded
				err = errors.New("the node has died before it answered")
			}
			queried <- err
		}()
		return false
	}
}

// randomProcess returns the process of a random ready member other than except, or nil.
func (o *operator) randomProcess(except string) *process {
	var all []*process
	for _, name := range o.cluster.names {
		if p := o.cluster.process(name); p != nil && name != except && p.node.StartupWaitReason() == nil {
			all = append(all, p)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return all[o.random.IntN(len(all))]
}

// join returns the steps that add a node with an empty disk.
func (o *operator) join(name string, witness bool) []step {
	var m *machine
	return []step{
		func() bool {
			now := o.cluster.newestMap()
			if len(now.Members) == 0 {
				return false // no running node can supply the member list
			}
			o.joined++
			m = o.cluster.enroll(name, now.Addresses(), witness)
			return true
		},
		o.command(name, func(ctx context.Context, node *cluster.Node) error {
			return node.Join(ctx, control.Member{
				Name: name, Incarnation: fmt.Sprintf("j%d", o.joined), Address: m.seeds[name], Version: "sim",
				MaxFormatVersion: m.level, Zone: m.zone, Witness: witness,
			})
		}),
		do(func() { m.idle = false; o.cluster.Start(name) }),
	}
}

// newName returns an unused node name.
func (o *operator) newName() string {
	o.named++
	return fmt.Sprintf("n%d", o.named)
}

// leave returns the steps that remove a member and wait until it is gone.
func (o *operator) leave(name string) []step {
	const timeout = time.Minute
	var since time.Time
	return []step{
		o.command(name, func(ctx context.Context, node *cluster.Node) error {
			if _, present := node.Map().Member(name); !present {
				return nil // an earlier attempt succeeded
			}
			return node.Remove(ctx, name, false)
		}),
		func() bool {
			now := o.cluster.newestMap()
			_, present := now.Member(name)
			since = time.Now()
			return !present && len(now.Members) > 0
		},
		func() bool { // the node exits by itself if it learns of its removal
			return o.cluster.process(name) == nil || time.Since(since) > timeout
		},
		do(func() { o.cluster.drop(name) }),
	}
}

// grow adds a new node.
func (o *operator) grow() { o.begin("have a node join", o.join(o.newName(), false)...) }

// addWitness adds a witness.
func (o *operator) addWitness() { o.begin("have a witness join", o.join(o.newName(), true)...) }

// upgrade restarts each member with the newest version in turn, then finalizes the upgrade.
func (o *operator) upgrade() {
	var steps []step
	for _, name := range o.cluster.names {
		steps = append(steps, do(func() {
			m := o.cluster.machines[name]
			if m == nil || m.level == formatversion.Newest {
				return
			}
			o.cluster.log.logf("%s is upgraded", name)
			o.cluster.Stop(name)
			m.level = formatversion.Newest
			o.cluster.Start(name)
		}), o.awaitStable())
	}
	o.begin("upgrade all", append(steps, o.command("", finishUpgrade))...)
}

// finishUpgrade fails until the cluster has the newest format version. FinishUpgrade does nothing while the map
// still lists a restarted member with its old version.
func finishUpgrade(ctx context.Context, node *cluster.Node) error {
	if err := node.FinishUpgrade(ctx); err != nil {
		return err
	}
	if m := node.Map(); m.FormatVersion < formatversion.Newest {
		return fmt.Errorf("the format version is still %d; members: %+v", m.FormatVersion, m.Members)
	}
	return nil
}

// shrink removes a member.
func (o *operator) shrink(name string) { o.begin("have "+name+" leave", o.leave(name)...) }

// wipe destroys a member's disk and joins it again with an empty one.
func (o *operator) wipe(name string) {
	o.begin("wipe "+name, slices.Concat([]step{o.die(name)}, o.join(name, o.cluster.machines[name].witness))...)
}

// replace kills a member permanently, removes it and adds a new node.
func (o *operator) replace(name string) {
	o.begin("replace "+name, slices.Concat([]step{o.die(name)}, o.leave(name), o.join(o.newName(), o.cluster.machines[name].witness))...)
}

// die returns a step that kills a node and keeps it from restarting with this disk.
func (o *operator) die(name string) step {
	return do(func() {
		o.cluster.log.logf("%s is killed permanently", name)
		o.cluster.Crash(name)
		o.cluster.machines[name].idle = true
	})
}

// setShards sets the number of shards that accept mail; 0 means one per member.
func (o *operator) setShards(shards int) {
	o.begin(fmt.Sprintf("have %d shards", shards), o.command("", func(ctx context.Context, node *cluster.Node) error { return node.SetShards(ctx, shards) }))
}

// drawChanges generates random membership changes for the given duration.
func drawChanges(r *rand.Rand, duration time.Duration) schedule {
	var s schedule
	for at := between(r, 4*time.Second, 15*time.Second); at < duration; at += between(r, 8*time.Second, 25*time.Second) {
		s = append(s, drawChange(r, at))
	}
	return s
}

// drawChange generates one change. If the cluster is too small or too large for it when it starts, another is
// substituted.
func drawChange(r *rand.Rand, at time.Duration) fault {
	node, shards := r.IntN(maxMembers), r.IntN(3)
	desc := []string{"join", "join", "join", "leave", "leave", "wipe", "wipe", "replace", "shards", "shards", "rebuild", "rebuild", "swap", "swap"}[r.IntN(14)]
	return fault{at: at, name: fmt.Sprintf("change: %s, %s", desc, nth(node)), begin: func(c *Cluster, _ *sink) func() {
		o, name, members := c.operator, c.memberAt(node), len(c.names)
		alone := !c.machines[name].witness && len(c.fullMembers()) == 1
		switch {
		case desc == "shards" && c.newestMap().WantShards > 0:
			o.setShards(0)
		case desc == "shards":
			o.setShards(max(members-1+shards, 1))
		case desc == "leave" && members > 1 && !alone, desc == "join" && members >= maxMembers:
			o.shrink(name)
		case alone && members > 1: // no other member has the mail
		case desc == "wipe" && members >= 3:
			o.wipe(name)
		case desc == "rebuild" && members >= 3:
			o.rebuild(name)
		case desc == "swap" && members == 3 && len(c.fullMembers()) == 3:
			o.swapWhileDown(name, c.memberAt(node+1), c.memberAt(node+2))
		case desc == "replace" && members >= 3:
			o.replace(name)
		case members < maxMembers:
			o.grow()
		}
		return nil
	}}
}

// enroll creates the machine for a joining node. It stays idle until the join has been accepted.
func (c *Cluster) enroll(name string, others map[string]string, witness bool) *machine {
	m := &machine{
		name: name, diskID: c.lineage.newDisk(), idle: true, witness: witness, zone: c.zoneFor(name), level: formatversion.Newest, disk: stalls.NewDisk(),
	}
	m.seeds = maps.Clone(others)
	m.seeds[name] = name + ":7900"
	c.log.logf("%s is to join", name)
	c.net.Resume(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.machines[name] = m
	if !slices.Contains(c.names, name) {
		c.names = append(slices.Clone(c.names), name)
	}
	return m
}

// zoneFor returns the zone for a joining machine: its previous one, or else the smallest. It is "" if zones
// are not used.
func (c *Cluster) zoneFor(name string) string {
	if m := c.machines[name]; m != nil {
		return m.zone
	}
	count := map[string]int{}
	for _, m := range c.machines {
		count[m.zone]++
	}
	return slices.MinFunc(slices.Sorted(maps.Keys(count)), func(a, b string) int { return cmp.Compare(count[a], count[b]) })
}

// fullMembers returns the members that are not witnesses.
func (c *Cluster) fullMembers() []string {
	return slices.DeleteFunc(slices.Clone(c.names), func(name string) bool { return c.machines[name].witness })
}

// drop stops and forgets a machine that has left the cluster.
func (c *Cluster) drop(name string) {
	if c.process(name) != nil {
		c.log.logf("%s has not learned of its removal and is powered off", name)
		c.Crash(name)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.machines, name)
	c.names = slices.DeleteFunc(slices.Clone(c.names), func(n string) bool { return n == name })
}

// newestMap returns the newest cluster map on any running node, or an empty map.
func (c *Cluster) newestMap() (m control.Map) {
	for _, name := range c.names {
		if p := c.process(name); p != nil {
			if other := p.node.Map(); other.Version > m.Version || len(m.Members) == 0 {
				m = other
			}
		}
	}
	return m
}

// checkPlacement returns an error unless the cluster matches its map: every running node has the map, and each
// group's leader sees the right number of replicas, all voters and of current incarnations.
func (c *Cluster) checkPlacement() error {
	m := c.newestMap()
	if len(m.Members) == 0 {
		return errors.New("no node runs")
	}
	if c.lineage.late {
		return errors.New("an initial member has not been started")
	}
	want := cmp.Or(m.WantShards, len(slices.DeleteFunc(slices.Clone(m.Members), isWitness)))
	if got := len(slices.DeleteFunc(slices.Clone(m.Shards), func(s control.Shard) bool { return s.Retiring })); got != want {
		return fmt.Errorf("%d shards take mail instead of %d", got, want)
	}
	led := map[control.ShardID]health.ShardStatus{}
	for _, name := range c.names {
		p := c.process(name)
		if p == nil {
			continue
		}
		if err := p.node.StartupWaitReason(); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if has := p.node.Map().Version; has != m.Version {
			return fmt.Errorf("%s has map %d, and the newest is %d", name, has, m.Version)
		}
		for _, s := range append(p.node.Status(), p.node.ControlStatus()) {
			if _, leading := p.node.Term(s.ID); leading {
				led[s.ID] = s
			}
		}
	}
	for _, s := range m.Groups() {
		if err := checkGroup(m, s, led[s.ID]); err != nil && s.SealedVersion == 0 {
			return fmt.Errorf("group %d: %w", s.ID, err)
		}
	}
	return nil
}

func isWitness(x control.Member) bool { return x.Witness }

// checkGroup returns an error unless the group's replicas, as its leader sees them, match the map.
func checkGroup(m control.Map, s control.Shard, led health.ShardStatus) error {
	members := m.Members
	if mail := slices.DeleteFunc(slices.Clone(members), isWitness); s.ID != 0 && len(mail) != 2 {
		members = mail // only a pair of full members also uses a witness
	}
	minimum := min(3, len(members))
	if minimum == 2 {
		minimum = 1 // a second replica would only add a point of failure
	}
	switch {
	case led.Leader == "":
		return errors.New("it has no leader")
	case len(s.Replicas) < minimum || len(led.Replicas) != len(s.Replicas):
		return fmt.Errorf("it has replicas %+v instead of %v", led.Replicas, s.Replicas)
	}
	for _, r := range led.Replicas {
		x, is := m.Member(r.Node)
		if !is || x.Leaving || x.Incarnation != r.Incarnation || !r.Voter || !slices.Contains(s.Replicas, x.RaftID()) {
			return fmt.Errorf("its replicas are %+v instead of %v of %+v", led.Replicas, s.Replicas, m.Members)
		}
	}
	return nil
}

// awaitSettled waits, after all faults have ended, until the operator's change is complete and all replicas
// are placed.
func (c *Cluster) awaitSettled() {
	const timeout = 15 * time.Minute
	for end := time.Now().Add(timeout); !c.log.failed(); time.Sleep(500 * time.Millisecond) {
		if names := c.Reap(); len(names) > 0 {
			c.log.complain("%v exited although all faults had ended", names)
			return
		}
		c.operator.advance()
		c.checkInvariants()
		err := c.checkPlacement()
		if c.operator.busy() {
			err = fmt.Errorf("the operator is still trying to %s: %w", c.operator.change, cmp.Or(err, errors.New("all replicas are placed")))
		}
		switch {
		case err == nil:
			c.checkMembersRunning()
			return
		case time.Now().After(end):
			c.log.complain("the cluster does not settle: %v", err)
			return
		}
	}
}

// checkMembersRunning records a violation unless the map's members are exactly the running nodes.
func (c *Cluster) checkMembersRunning() {
	for _, name := range c.names {
		if _, is := c.newestMap().Member(name); !is || c.process(name) == nil {
			c.log.complain("%s is not on the map or does not run", name)
		}
	}
	if members := c.newestMap().Members; len(members) != len(c.names) {
		c.log.complain("the members are %+v instead of %v", members, c.names)
	}
}
