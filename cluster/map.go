package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/cluster/identity"
	"quorumta/cluster/wire"
	"quorumta/internal/encryption"
	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
)

// Map returns the newest cluster map that this node has seen. The caller must not modify it.
func (n *Node) Map() control.Map { return n.clusterMap.Current().Map }

// Shards returns the cluster's shards in ascending order, including retiring ones.
func (n *Node) Shards() []ShardID { return slices.Clone(n.clusterMap.Current().IDs) }

// firstMap returns the cluster map to start with: the result of storedMap, or an empty map while a restore is
// unconfirmed.
func (n *Node) firstMap() (control.Map, error) {
	if n.isUnconfirmedRestore() {
		return control.Map{}, nil
	}
	return n.storedMap()
}

// storedMap returns the cluster map on disk or, failing that, builds the initial map of a new cluster from the
// options. It returns an empty map if the node must get one from other members.
func (n *Node) storedMap() (control.Map, error) {
	text, err := n.identity.Map()
	if err == nil && text != nil {
		return control.DecodeMap(text)
	}
	if err != nil {
		n.o.Log.Warn("cannot read the stored cluster map; requesting it from the other members", "err", err)
	}
	if n.o.Joining || n.o.FirstStart != nil {
		return control.Map{}, nil
	}
	var members []control.Member
	for _, name := range slices.Sorted(maps.Keys(n.o.Members)) {
		incarnation := n.o.Incarnations[name]
		if name == n.o.Name {
			incarnation = n.identity.Incarnation()
		}
		if incarnation == "" && !n.identity.IsNew() {
			return control.Map{}, nil
		}
		if incarnation == "" {
			return control.Map{}, fmt.Errorf("internal error: cannot bootstrap the cluster because the ID of initial member %s is unknown", name)
		}
		x := control.Member{Name: name, Incarnation: incarnation, Address: n.o.Members[name]}
		if name == n.o.Name {
			x = n.selfMember() // the other members announce their own details
		}
		members = append(members, x)
	}
	m := control.Bootstrap(members, n.o.Replication, n.o.Shards)
	return m, n.identity.SaveMap(m.Encode())
}

// checkFormatVersion returns an error if the cluster map requires a newer format version than this binary
// supports.
func (n *Node) checkFormatVersion(m control.Map) error {
	if m.FormatVersion <= n.o.MaxFormatVersion {
		return nil
	}
	return fmt.Errorf("the cluster uses format version %d, but this binary supports only %d: upgrade quorumta on this node", m.FormatVersion, n.o.MaxFormatVersion)
}

// mapSnapshot is an immutable cluster map with precomputed lookups.
type mapSnapshot struct {
	control.Map
	// IDs lists the shards in ascending order.
	IDs []control.ShardID
	// LeaderByShard names the preferred leader of each shard.
	LeaderByShard map[control.ShardID]string
	// neededKeys lists the encryption keys that every full node must have.
	neededKeys []encryption.KeyID
	// receivedAt is when this node got the map.
	receivedAt time.Time
}

// mapCache holds the newest cluster map that this node has seen. It is safe for concurrent use.
type mapCache struct {
	current atomic.Pointer[mapSnapshot]
	ring    func() *encryption.Ring // decrypts the hashes and labels of items
	updated chan struct{}           // holds a value after the map has changed
	// membershipChanged is set once the cache has held a map whose members are not the initial ones.
	membershipChanged atomic.Bool
	// savedVersion is the version of the last map that this process has written to disk.
	savedVersion atomic.Uint64

	mu      sync.Mutex    // held while the map is replaced; guards changed
	changed chan struct{} // closed by the next change
}

// newMapCache returns a cache that holds m.
func newMapCache(m control.Map, ring func() *encryption.Ring) *mapCache {
	a := &mapCache{ring: ring, updated: make(chan struct{}, 1), changed: make(chan struct{})}
	a.set(m)
	return a
}

// Current returns the newest cluster map.
func (mc *mapCache) Current() *mapSnapshot { return mc.current.Load() }

// MembershipChanged reports whether the cache has ever held a map whose members are not the initial ones.
func (mc *mapCache) MembershipChanged() bool { return mc.membershipChanged.Load() }

// Updates returns a channel that delivers one value if the map has changed since the previous receive. It
// supports only one receiver.
func (mc *mapCache) Updates() <-chan struct{} { return mc.updated }

// Changed returns a channel that is closed at the next change of the map.
func (mc *mapCache) Changed() <-chan struct{} {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	return mc.changed
}

// SetInitial installs an initial map of version 0, unless the cache already has a map.
func (mc *mapCache) SetInitial(m control.Map) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if now := mc.Current(); now.Version == 0 && len(now.Members) == 0 {
		mc.set(m)
	}
}

// SetIfNewer installs m if it is newer than the cached map.
func (mc *mapCache) SetIfNewer(m control.Map) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if m.Version > mc.Current().Version {
		mc.set(m)
	}
}

// FillItemMetadata completes the unreadable items of the cached map from the given ones.
func (mc *mapCache) FillItemMetadata(items []control.Item) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	m := mc.Current().Map
	m.Items = withMetadata(m.Items, items)
	mc.set(m)
}

// set installs m and notifies all listeners.
func (mc *mapCache) set(m control.Map) {
	if previous := mc.Current(); previous != nil {
		m.Items = withMetadata(m.Items, previous.Items)
	}
	m = m.DecryptItemMetadata(mc.ring())
	c := &mapSnapshot{Map: m, LeaderByShard: m.PreferredLeaders(), neededKeys: m.NeededKeys(), receivedAt: time.Now()}
	for _, s := range m.Shards {
		c.IDs = append(c.IDs, s.ID)
	}
	if len(m.Members) != len(m.Control.InitialReplicas) ||
		slices.ContainsFunc(m.Control.InitialReplicas, func(id string) bool { return !m.IsCurrentIncarnation(id) }) {
		mc.membershipChanged.Store(true)
	}
	mc.current.Store(c)
	close(mc.changed)
	mc.changed = make(chan struct{})
	select {
	case mc.updated <- struct{}{}:
	default:
	}
}

const followInterval = time.Second

// mapFollower brings this node's membership and replicas in line with the cluster map. It is owned by one
// goroutine.
type mapFollower struct {
	*Node
	current   *mapSnapshot // the map that was processed last
	stored    control.Map  // the map on disk
	replicas  *controller.Reconciler
	announcer *controller.Announcer
	leaveHook leaveHook
	published *mapSnapshot // the map whose addresses were last given to the port
}

// followMapLoop acts on the newest cluster map until ctx is done.
func (n *Node) followMapLoop(ctx context.Context) {
	k := &mapFollower{
		Node:      n,
		current:   &mapSnapshot{},
		stored:    n.Map(),
		replicas:  n.newReplicaManager(),
		announcer: n.controller.NewAnnouncer(n.selfMember),
	}
	defer k.announcer.Wait()
	defer k.leaveHook.running.Wait()
	if m := n.controlMap(); admitMap(n, m) {
		n.clusterMap.SetIfNewer(m)
	}
	tick := timeutil.NewAlignedTicker(followInterval)
	defer tick.Stop()
	for {
		c := n.clusterMap.Current()
		if c != k.current && !k.applyMap(c) {
			return
		}
		k.updateAddresses(c)
		if n.o.isUpgrading {
			k.replicas.OpenControl(k.current.Map)
		} else {
			k.replicas.Reconcile(ctx, k.current.Map)
			k.announcer.AnnounceChanges(ctx, k.current.Map)
			k.leaveHook.startIfLeaving(ctx, k)
		}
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
	f.current = c
	var err error
	isMember := c.IsCurrentIncarnation(f.identity.RaftID())
	if isMember || (c.Version > 0 && f.identity.Admitted()) {
		err = errors.Join(f.identity.RecordDepartures(f.stored.Departed(c.Map)), f.identity.SaveMap(c.Encode()))
		f.stored = c.Map
	}
	if isMember {
		err = errors.Join(err, f.identity.Admit())
	}
	if err != nil {
		f.fatal(err)
		return false
	}
	f.clusterMap.savedVersion.Store(f.stored.Version)
	if !isMember && c.Version > 0 && f.identity.Admitted() {
		x, _ := c.Member(f.o.Name)
		f.shutDownAsRemoved(x.Incarnation)
		return false
	}
	if err := f.checkFormatVersion(c.Map); err != nil {
		f.shutDown(err)
		return false
	}
	if err := localOf(f.Node).store.UpgradeFormat(c.FormatVersion); err != nil {
		return false // the store has reported the error
	}
	return true
}

// updateAddresses passes the current members and their addresses to the port and the peer monitor.
func (f *mapFollower) updateAddresses(c *mapSnapshot) {
	all, changed := f.addresses.Addresses(c.Map, time.Now())
	if !changed && f.published == c {
		return
	}
	f.port.SetMembers(all)
	if f.published == nil {
		close(f.firstStart.addressesSet)
	}
	f.published = c
	f.peers.SetMembers(slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return name == f.o.Name }))
}

// isResponsive reports whether the member has responded to a recent ping.
func (n *Node) isResponsive(name string) bool {
	_, alive := n.peers.Get(name)
	return alive
}

// createMapForLegacyCluster creates the first cluster map for a cluster created by a version that had none. In those
// versions every member replicated every shard, so all members derive the same map from their own replicas.
func (n *local) createMapForLegacyCluster() error {
	if len(n.Map().Members) > 0 || len(n.pendingReplicas) == 0 || !n.identity.PredatesMap() {
		return nil
	}
	servers, err := group.FixedConfiguration(n.pendingReplicas[0])
	if err != nil {
		return err
	}
	var members []control.Member
	for _, s := range servers {
		name, incarnation, _ := strings.Cut(string(s.ID), "/")
		members = append(members, control.Member{Name: name, Incarnation: incarnation, Address: n.o.Members[name]})
	}
	m := control.Bootstrap(members, n.o.Replication, len(n.identity.Replicas()))
	m.WantShards = n.o.Shards
	m.FormatVersion = min(1, n.o.MaxFormatVersion) // the format that those versions wrote
	if err := n.identity.SaveMap(m.Encode()); err != nil {
		return err
	}
	n.clusterMap.SetInitial(m)
	return nil
}

// selfMember returns this node's entry for the cluster map.
func (n *Node) selfMember() control.Member {
	c := n.certificate()
	return control.Member{
		Name: n.o.Name, Incarnation: n.identity.Incarnation(), Address: n.o.Members[n.o.Name], Version: n.o.Version, MaxFormatVersion: n.o.MaxFormatVersion,
		CertifiedIncarnation: c.Incarnation, Issued: c.Issued, Zone: n.o.Zone, AcceptsNoMail: n.o.AcceptsNoMail,
		Witness: n.o.Witness,
	}
}

// Nodes normally fetch a newer map from a member that reports one. A node that was down while the
// membership changed may not know any member that is still running, so members also push their map
// to nodes that reject them or stay behind (PROTOCOL 62).

const (
	methodMap rpc.Method[struct{}, control.Map] = "cluster.map"
	// mapTimeout limits fetching or pushing a map.
	mapTimeout = time.Second
	// pushDelay is how long other members get to fetch a new map before it is pushed to them.
	pushDelay = 2 * time.Second
	// propagationTimeout limits the wait of ConfirmMap, and propagationPoll separates its checks of a member.
	propagationTimeout = 3 * time.Second
	propagationPoll    = 20 * time.Millisecond
)

// handleReport is called with each member's response to a ping.
func (n *Node) handleReport(ctx context.Context, name string, r health.Report) {
	n.syncMap(ctx, name, r)
	n.checkReport(name, r)
}

// syncMap exchanges cluster maps with a member that has responded to a ping, if their versions differ.
func (n *Node) syncMap(ctx context.Context, name string, r health.Report) {
	switch c := n.clusterMap.Current(); {
	case r.MapVersion > c.Version:
		if err := n.fetchMap(ctx, name); err != nil {
			n.o.Log.Info("cannot fetch a newer cluster map", "from", name, "err", err)
		}
	case r.MapVersion < c.Version && (r.MapVersion == 0 || time.Since(c.receivedAt) > pushDelay):
		n.pushMap(ctx, name)
	}
}

// RefreshMap fetches the cluster map from the control group's leader if that responds and has a newer one.
func (n *Node) RefreshMap(ctx context.Context) {
	leader := n.Leader(0)
	if leader == "" || leader == n.Name() {
		return
	}
	if r, err := methodPing.Call(ctx, n.Call, leader, pingRequest{}); err == nil {
		n.syncMap(ctx, leader, r.Report)
	}
}

// ConfirmMap waits briefly until every member has saved a cluster map at least as new as this node's. It returns the
// sorted names of the members that are down or have not confirmed in time. They get the map when they catch up.
func (n *Node) ConfirmMap(ctx context.Context) (unconfirmed []string) {
	ctx, cancel := context.WithTimeout(ctx, propagationTimeout)
	defer cancel()
	version := n.Map().Version
	members := n.Nodes()
	confirmed := make([]bool, len(members))
	var polls sync.WaitGroup
	for i, member := range members {
		polls.Go(func() { confirmed[i] = member.Alive && n.awaitMapVersion(ctx, member.Name, version) })
	}
	polls.Wait()
	for i, member := range members {
		if !confirmed[i] {
			unconfirmed = append(unconfirmed, member.Name)
		}
	}
	return unconfirmed
}

// awaitMapVersion polls a member until it has saved a map of at least the given version. It returns false if ctx is done
// first.
func (n *Node) awaitMapVersion(ctx context.Context, name string, minimum uint64) bool {
	for {
		r, err := methodPing.Call(ctx, n.Call, name, pingRequest{})
		if err == nil && r.MapVersion >= minimum && !r.MapUnsaved {
			return true
		}
		select {
		case <-time.After(propagationPoll):
		case <-ctx.Done():
			return false
		}
	}
}

// fetchMap requests a member's map and adopts it if it is newer.
func (n *Node) fetchMap(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, mapTimeout)
	defer cancel()
	m, err := methodMap.Call(ctx, n.Call, name, struct{}{})
	if err != nil {
		return err
	}
	if m.Version > 0 && n.checkMap(ctx, name, m) && n.trustsMapOf(name) {
		n.adoptMap(m)
	}
	return nil
}

// pushMap sends this node's map to another member, which decides whether to trust it.
func (n *Node) pushMap(ctx context.Context, name string) {
	m := n.Map()
	if m.Version == 0 || !m.IsCurrentIncarnation(n.identity.RaftID()) || n.identity.Stage(0) == identity.StageDiverged {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, mapTimeout)
	defer cancel()
	if _, err := wire.IntroduceRPC.Call(ctx, n.Call, name, m.Encode()); err != nil {
		n.o.Log.Debug("cannot push the cluster map", "to", name, "err", err)
	}
}

// receiveMap handles a pushed map. The sender has a node certificate of the cluster's CA, but need not
// be a member on this node's map.
func (n *Node) receiveMap(from control.Certificate, member bool, text []byte) error {
	m, err := control.DecodeMap(text)
	if err != nil {
		return err
	}
	own := n.Map()
	if !member && (!m.Admits(from) || !own.MayHaveJoinedLater(from) || n.identity.HasLeft(from.Name+"/"+from.Incarnation)) {
		return errors.New("the membership update was rejected because the sender's certificate belongs to a former member")
	}
	if n.checkMap(context.Background(), from.Name, m) && n.trustsMapOf(from.Name) {
		n.adoptMap(m)
	}
	return nil
}

// trustsMapOf reports whether this node takes a map from another. After a rollback, a node that was left behind
// has a map with a higher version than the real one (PROTOCOL 63). So a node that knows the control group's
// leader follows only that leader, and no node follows one whose replica of that group has diverged.
func (n *Node) trustsMapOf(name string) bool {
	if leader := n.Leader(0); leader != "" {
		return leader == name
	}
	peer, _ := n.peers.Get(name)
	controlReplica := peer.Report.Shards[0]
	// A replica that has stopped without being damaged or poisoned counts as diverged.
	return !controlReplica.Stopped || controlReplica.Lost || controlReplica.PoisonIndex != 0
}

// adoptMap replaces this node's cluster map with that of another node. It ignores a map that is older, or that belongs to
// a cluster that was bootstrapped separately from the same files, and every map during an unconfirmed restore.
func (n *Node) adoptMap(m control.Map) {
	own := n.Map()
	if n.isUnconfirmedRestore() || !admitMap(n, m) {
		return
	}
	switch {
	case own.IsCurrentIncarnation(n.identity.RaftID()) && !sameCluster(own, m):
		n.o.Log.Error("ignoring the map of a second cluster that was bootstrapped from the same files; stop one of the two clusters",
			"initial_members", m.Control.InitialReplicas)
	case m.Version == 0:
		n.clusterMap.SetInitial(m)
	default:
		n.clusterMap.SetIfNewer(m)
	}
}

// sameCluster reports whether two maps descend from the same first map.
func sameCluster(a, b control.Map) bool {
	return slices.Equal(a.Control.InitialReplicas, b.Control.InitialReplicas)
}
