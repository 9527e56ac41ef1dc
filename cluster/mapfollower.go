package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/replicas"
)

const followInterval = time.Second

// mapFollower brings this node's membership and replicas in line with the cluster map. It is owned by one
// goroutine.
type mapFollower struct {
	*Node
	current   *mapSnapshot // the map that was processed last
	stored    control.Map  // the map on disk
	replicas  *replicas.Reconciler
	announcer *controller.Announcer
	leaving   leaving
	published *mapSnapshot // the map whose addresses were last given to the port
}

// followMapLoop acts on the newest cluster map until ctx is done.
func (n *Node) followMapLoop(ctx context.Context) {
	k := &mapFollower{
		Node:      n,
		current:   &mapSnapshot{},
		stored:    n.Map(),
		replicas:  n.newReplicaManager(),
		announcer: n.controller.NewAnnouncer(n.member),
	}
	defer k.announcer.Wait()
	defer k.leaving.running.Wait()
	n.clusterMap.Offer(n.controlMap())
	tick := time.NewTicker(followInterval)
	defer tick.Stop()
	for {
		c := n.clusterMap.Current()
		if c != k.current && !k.applyMap(c) {
			return
		}
		k.updateAddresses(c)
		k.adoptOldCluster(c)
		k.replicas.Reconcile(ctx, k.current.Map)
		k.announcer.AnnounceChanges(ctx, k.current.Map)
		k.leaving.startIfLeaving(ctx, k)
		select {
		case <-tick.C:
		case <-n.clusterMap.Updates():
		case <-n.addresses.redirected:
		case <-ctx.Done():
			return
		}
	}
}

// applyMap stores a new cluster map on disk and acts on it. It returns false if the node must stop.
func (f *mapFollower) applyMap(c *mapSnapshot) bool {
	old := f.current
	f.current = c
	var err error
	current := c.Current(f.identity.RaftID())
	if current || (c.Version > 0 && f.identity.Admitted()) {
		err = errors.Join(f.identity.NoteDepartures(f.stored.Departed(c.Map)), f.identity.SaveMap(c.Encode()))
		f.stored = c.Map
	}
	if current {
		err = errors.Join(err, f.identity.Admit())
	}
	if err != nil {
		f.fatal(err)
		return false
	}
	if !current && c.Version > 0 && f.identity.Admitted() {
		x, _ := c.Member(f.o.Name)
		f.shutDownAsRemoved(x.Incarnation)
		return false
	}
	if err := f.checkFormatVersion(c.Map); err != nil {
		f.shutDown(err)
		return false
	}
	if err := localOf(f.Node).store.UpgradeFormat(c.Level); err != nil {
		return false // the store has reported the error
	}
	f.addresses.RecordDepartures(old.Map, c.Map, time.Now())
	return true
}

// updateAddresses passes the current members and their addresses to the port and the peer monitor.
func (f *mapFollower) updateAddresses(c *mapSnapshot) {
	all, changed := f.addresses.Addresses(c.Map, time.Now())
	if !changed && f.published == c {
		return
	}
	f.published = c
	f.port.SetMembers(all)
	f.peers.Set(slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return name == f.o.Name }))
}

// isResponsive reports whether the member has responded to a recent ping.
func (n *Node) isResponsive(name string) bool {
	_, alive := n.peers.Get(name)
	return alive
}

// adoptOldCluster creates the first cluster map for a cluster created by a version that had none. In those
// versions every member replicated every shard, so all members derive the same map from their own replicas.
func (f *mapFollower) adoptOldCluster(c *mapSnapshot) {
	held := slices.DeleteFunc(f.identity.Replicas(), func(shard ShardID) bool { return shard == 0 })
	if len(c.Members) > 0 || len(held) == 0 || !f.identity.PredatesMap() {
		return
	}
	r, open := localOf(f.Node).replicas.Get(held[0])
	if !open {
		return
	}
	var members []control.Member
	servers, _, _ := r.Configuration()
	for _, s := range servers {
		name, incarnation, _ := strings.Cut(string(s.ID), "/")
		members = append(members, control.Member{Name: name, Incarnation: incarnation, Address: f.o.Members[name]})
	}
	if len(members) == 0 {
		return
	}
	m := control.Bootstrap(members, f.o.Replication, len(held))
	m.WantShards = f.o.Shards
	m.Level = min(1, f.o.Level) // the format that those versions wrote
	if err := f.identity.SaveMap(m.Encode()); err != nil {
		f.fatal(err)
		return
	}
	f.clusterMap.Begin(m)
}

// member returns this node's entry for the cluster map.
func (n *Node) member() control.Member {
	c := n.certificate()
	return control.Member{
		Name: n.o.Name, Incarnation: n.identity.Incarnation(), Address: n.o.Members[n.o.Name], Version: n.o.Version, Level: n.o.Level,
		Certified: c.Incarnation, Issued: c.Issued, Zone: n.o.Zone, Quiet: n.o.Quiet,
		Witness: n.o.Witness,
	}
}
