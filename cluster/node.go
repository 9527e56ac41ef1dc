package cluster

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"quorumta/cluster/controller"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/cluster/identity"
	"quorumta/cluster/store"
	"quorumta/cluster/wire"
	"quorumta/internal/encryption"
	"quorumta/internal/errutil"
	"quorumta/internal/rpc"
)

// Node is one member of the cluster. Its methods are safe for concurrent use unless documented otherwise.
type Node struct {
	o                  Options
	identity           *identity.Identity
	boot               uint64
	local              any // always a *local; see that type
	port               *wire.Port
	clusterMap         *mapCache
	addresses          *addressBook
	peers              *health.PeerMonitor
	peerVersions       peerVersions
	controller         *controller.Controller
	comparer           *health.Comparer
	leadershipBalancer *controller.Balancer
	disk               *health.DiskMonitor
	failures           failureState
	firstStart         firstStart
	keyUse             atomic.Pointer[keyUseSample] // written by watchKeyUse
	// otherKeys is the function from ReportKeys, or nil.
	otherKeys func() []encryption.KeyID

	// These fields record whether this process accepts mail (see OnLeaving).
	stopServing func(context.Context) error // set by OnLeaving
	acceptsMail atomic.Bool                 // stopServing is set and has not returned yet

	// These fields hold the state machines of this node's replicas.
	newMachine func(ShardID) Machine // set by Host
	// machines holds the machines that have been created and not closed. It is owned by the goroutine that
	// calls Host, and later by the mapFollower.
	machines map[ShardID]Machine
}

// local is a Node together with its store and replicas, whose types refer to Pebble's. The compiler
// instantiates Pebble's generic types again in every package that can reach them through fields or methods,
// even unexported ones. That costs a second per package, so no field or method of Node mentions these types.
type local struct {
	*Node
	store           *store.Store
	replicas        *controller.ReplicaSet[*replica]
	pendingReplicas []group.Options // replicas that were opened before Host
}

// localOf returns the node with access to its store and replicas.
func localOf(n *Node) *local { return n.local.(*local) }

// newNode creates the parts of a node that need no disk access.
func newNode(o Options) *Node {
	n := &Node{o: o, machines: map[ShardID]Machine{}}
	n.local = &local{Node: n, replicas: controller.NewReplicaSet[*replica]()}
	n.failures.stoodDown = make(chan struct{})
	n.firstStart.addressesSet = make(chan struct{})
	n.peers = health.NewPeerMonitor(n.ping, n.handleReport)
	n.leadershipBalancer = n.newLeadershipBalancer()
	var boot [8]byte
	_, _ = rand.Read(boot[:])
	n.boot = binary.BigEndian.Uint64(boot[:]) | 1
	return n
}

// Open opens the node's stores and identity. Nothing runs until Run is called.
func Open(o Options) (*Node, error) {
	if err := o.applyDefaults(); err != nil {
		return nil, err
	}
	n := newNode(o)
	var err error
	n.identity, err = n.openIdentity()
	if err != nil {
		return nil, err
	}
	if obsolete := n.identity.Obsolete(); obsolete.Cause == identity.Superseded {
		n.standDown(obsolete.By)
	} else if obsolete.Cause != "" {
		return nil, n.obsoleteError(obsolete)
	}
	n.controller = n.newController()
	m, err := n.firstMap()
	if err != nil {
		return nil, err
	}
	if err := n.checkFormatVersion(m); err != nil {
		return nil, err
	}
	predatesMap := len(m.Members) == 0 && n.identity.PredatesMap() && o.MinFormatVersion > 0
	if (o.isOutdated(m) || predatesMap) && !o.isUpgrading && n.StandDownReason() == nil {
		return nil, o.oldFormatError(m)
	}
	n.clusterMap = newMapCache(m, n.ring)
	n.addresses = n.newAddressBook()
	n.prepareFirstStart()
	n.failures.rejectedClones, err = newCloneCounter(o.Meter)
	if err != nil {
		return nil, err
	}
	n.comparer, err = n.newComparer()
	if err != nil {
		return nil, err
	}
	n.disk, err = n.newDiskMonitor()
	if err != nil {
		return nil, err
	}
	n.port, err = n.newPort()
	if err != nil {
		return nil, err
	}
	localOf(n).store, err = store.Open(store.Options{
		Dir: o.Dir, FS: o.FS, MemoryBytes: o.MemoryBytes, BallastBytes: ballastSize(o.MinFreeBytes), Log: o.Log, OnFatal: n.fatal, OnSynced: n.disk.RecordSync,
		FormatVersion: func() int { return n.clusterMap.Current().FormatVersion },
	})
	if err != nil {
		return nil, err
	}
	n.identity.SetFS(localOf(n).store.FS())
	err = localOf(n).openAll()
	if err == nil {
		err = localOf(n).createMapForLegacyCluster()
	}
	if err != nil {
		return nil, errors.Join(err, localOf(n).store.Close())
	}
	return n, nil
}

// newPort creates the cluster port.
func (n *Node) newPort() (*wire.Port, error) {
	o := n.o
	return wire.New(wire.Options{
		Self:    n.identity.RaftID(),
		Cluster: n.identity.Cluster(),
		Listen:  o.Listen,
		Members: o.Members,
		TLS:     o.TLS,
		Join:    o.Join,
		CA:      o.CA,
		Errors:  remoteErrors,

		Authorities:     n.Authorities,
		Admits:          n.Admits,
		Replicates:      n.replicatesWith,
		Authorize:       n.checkCall,
		RejectionDetail: n.rejectionDetail,
		OnRejected:      n.handleRejection,
		OnUnrecognized:  n.recordUnrecognizedCall,
		RecoveredFrom:   o.RecoveredFrom,
		OnRecovered:     n.handleRecovery,

		Zone:    n.otherZone,
		Network: o.Network,
		Log:     o.Log,
		Meter:   o.Meter,
	})
}

// openIdentity reads the node's identity, or creates one in an empty directory if that is permitted.
func (n *Node) openIdentity() (*identity.Identity, error) {
	o := n.o
	return identity.Open(identity.Options{
		FS: o.FS, Dir: o.Dir, Name: o.Name, Cluster: o.ClusterID, Incarnation: o.Incarnations[o.Name], Witness: o.Witness,
		NewIncarnation: o.FirstStart != nil,
		// A certificate that names an incarnation came from init or a join, so the node has run before.
		Standalone: o.standalone() && n.certificate().Incarnation == "",
	})
}

// Host sets the function that creates each shard's state machine. It must be called once, before Run. machine
// is called at once for the existing replicas, and later, from another goroutine, for new ones.
func (n *Node) Host(machine func(ShardID) Machine) {
	n.newMachine = machine
	for _, spec := range localOf(n).pendingReplicas {
		if n.o.isUpgrading && spec.Shard != 0 {
			continue
		}
		s, _ := n.clusterMap.Current().Shard(spec.Shard)
		if err := localOf(n).addReplica(spec, s.SealedVersion); err != nil {
			n.o.Log.Error("cannot open a replica", "shard", spec.Shard, "err", err)
		}
	}
	localOf(n).pendingReplicas = nil
	n.registerHandlers()
}

// Handle registers the handler of an RPC method. It must be called before Run.
func (n *Node) Handle(method string, h wire.Handler) { n.port.Handle(method, h) }

// HandleRPC is Handle with the parameter type of rpc.Registry.
func (n *Node) HandleRPC(method string, h rpc.Handler) { n.Handle(method, h) }

// Run runs the node until ctx is done, and returns when all its goroutines have stopped. It returns ErrObsolete
// early if the node ceases to be a member. A node that has stood down only waits for ctx.
func (n *Node) Run(ctx context.Context) error {
	defer n.publishMetrics()()
	err := n.participate(ctx)
	if n.StandDownReason() == nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// participate runs the port, the replicas and the services of a member until ctx is done or the node fails.
func (n *Node) participate(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The port outlives the groups, which transfer leadership and respond to RPCs until they stop.
	portCtx, closePort := context.WithCancel(context.WithoutCancel(ctx))
	defer closePort()
	n.failures.closePort.Store(&closePort)
	if n.StandDownReason() != nil {
		cancel()
		closePort()
	}
	portDone := make(chan error, 1)
	go func() {
		err := n.port.Run(portCtx)
		cancel()
		portDone <- err
	}()
	defer context.AfterFunc(ctx, localOf(n).store.StopWaitingForSpace)()
	localOf(n).replicas.Start(ctx)
	var running sync.WaitGroup
	loops := []func(context.Context){n.followMapLoop, n.becomeMember, n.peers.Run}
	if !n.o.isUpgrading {
		loops = append(loops, n.controller.Run, n.reconcile, n.leadershipBalancer.Run,
			n.comparer.Run, n.watchZones, n.watchKeyUse, n.decryptItemsLoop, n.reclaim)
	}
	for _, loop := range loops {
		running.Go(func() { loop(ctx) })
	}
	// The disk monitor stops last, because otherwise replicas would wait forever for a stalled disk.
	var watching sync.WaitGroup
	watchCtx, endWatch := context.WithCancel(context.WithoutCancel(ctx))
	watching.Go(func() { n.disk.Run(watchCtx) })
	running.Wait()
	localOf(n).replicas.Wait()
	endWatch()
	watching.Wait()
	closePort()
	return errors.Join(<-portDone, n.failures.shutdownCause())
}

// Close closes the stores. Call it after Run has returned.
func (n *Node) Close() error { return localOf(n).store.Close() }

// Name returns the node's name.
func (n *Node) Name() string { return n.o.Name }

// Incarnation returns the ID of the node's data directory.
func (n *Node) Incarnation() string { return n.identity.Incarnation() }

// Boot returns a random number, generated by Open, that distinguishes this run of the node from others.
func (n *Node) Boot() uint64 { return n.boot }

// Now returns the time by Options.Now.
func (n *Node) Now() time.Time { return n.o.Now() }

// ClusterID returns the cluster's random ID.
func (n *Node) ClusterID() string { return n.identity.Cluster() }

// group returns this node's replica of the shard, or ErrNoSuchShard.
func (n *local) group(shard ShardID) (*replica, error) {
	r, open := n.replicas.Get(shard)
	if !open {
		return nil, fmt.Errorf("shard %d: %w", shard, ErrNoSuchShard)
	}
	return r, nil
}

// statefulReplica returns this node's replica of the shard. It returns ErrNoSuchShard if there is none, or if
// it is a witness and therefore has no state.
func (n *local) statefulReplica(shard ShardID) (*replica, error) {
	if n.selfIsWitness(shard) {
		return nil, fmt.Errorf("shard %d: %w (a witness holds no queue)", shard, ErrNoSuchShard)
	}
	return n.group(shard)
}

// Leader returns the name of the shard's leader as far as this node knows, or "" if there is none. If the
// local replica is missing or knows no leader, it relies on the peers' recent reports.
func (n *Node) Leader(shard ShardID) string {
	r, open := localOf(n).replicas.Get(shard)
	if open {
		if id := r.Leader(); id != "" {
			return nodeNameOf(id)
		}
	}
	leader, at := n.peers.Leader(shard)
	if open && at.Term < r.Status().Term {
		return "" // the report is from an earlier term
	}
	return leader
}

// Term returns the term in which this node is the shard's active leader: Lead has been called and its lease is
// the only valid one. Otherwise ok is false. It is also false while the shard's replicas are known to differ and no
// majority agrees (PROTOCOL 23); proposals are still accepted then, but nothing may be delivered. The same holds
// while a starting node checks whether it is obsolete (PROTOCOL 65 and 76).
func (n *Node) Term(shard ShardID) (term uint64, ok bool) {
	g, err := localOf(n).group(shard)
	if err != nil || n.failure() != nil || n.isCheckingStartup() || n.comparer.IsDisputed(shard) || n.Restricted() {
		return 0, false
	}
	return g.Term()
}

// Propose commits and applies an entry, and returns the machine's results. It returns ErrNotLeader, having
// proposed nothing, if this node is not the active leader in term; ErrUnknownOutcome if the entry may or may
// not commit; and ErrTooLarge if the entry exceeds MaxEntry. The log takes ownership of data even on failure,
// so the caller must not modify it.
func (n *Node) Propose(ctx context.Context, shard ShardID, term uint64, data []byte) ([]group.Result, error) {
	g, err := localOf(n).group(shard)
	if err != nil {
		return nil, err
	}
	if err := n.failure(); err != nil {
		return nil, errutil.Mark(err, group.ErrNotLeader)
	}
	if s, ok := n.clusterMap.Current().Shard(shard); ok && s.SealedVersion != 0 {
		return nil, errutil.Mark(fmt.Errorf("shard %d has been emptied and removed", shard), group.ErrNotLeader)
	}
	if parentSpan := trace.SpanContextFromContext(ctx); !parentSpan.IsValid() || parentSpan.IsRemote() {
		return g.Propose(ctx, term, data) // no local parent span, as for a batch: a new span would be an orphan
	}
	ctx, span := n.o.Tracer.Start(ctx, "raft.commit", trace.WithAttributes(
		attribute.Int("quorumta.shard", int(shard)), attribute.Int("shard", int(shard))))
	defer span.End()
	results, err := g.Propose(ctx, term, data)
	if err != nil {
		span.RecordError(err)
		span.SetStatus(codes.Error, err.Error())
	}
	return results, err
}

// RoundTrip returns the minimum time for a quorum of the shard's replicas to respond to this node, excluding
// disk latency. It returns 0 if this node is not the leader or has no measurement.
func (n *Node) RoundTrip(shard ShardID) time.Duration {
	g, err := localOf(n).group(shard)
	if err != nil {
		return 0
	}
	return g.RoundTrip()
}

// Barrier returns when this node, as the shard's leader, has applied every entry committed before the call. It
// returns the same errors as Propose.
func (n *Node) Barrier(ctx context.Context, shard ShardID) error {
	g, err := localOf(n).group(shard)
	if err != nil {
		return err
	}
	return g.Barrier(ctx)
}

// View returns a consistent snapshot of this node's replica, and a function that closes it. Close it soon,
// because it pins memory and files.
func (n *Node) View(shard ShardID) (AppliedView, func(), error) {
	g, err := localOf(n).statefulReplica(shard)
	if err != nil {
		return nil, nil, err
	}
	v := g.View()
	return v, v.Close, nil
}

// Row returns the current value of one key in this node's replica, or nil if there is none. It is cheaper than
// View, but two calls are not consistent with each other. The caller must not modify the result.
func (n *Node) Row(shard ShardID, key []byte) ([]byte, error) {
	g, err := localOf(n).statefulReplica(shard)
	if err != nil {
		return nil, err
	}
	return g.Row(key), nil
}

// Call runs an RPC method on any node, including this one. An error from the handler is returned as a
// *CallError. ErrUnreachable means that the handler may or may not have run.
func (n *Node) Call(ctx context.Context, node, method string, request []byte) ([]byte, error) {
	if node != n.o.Name {
		if err := n.checkCall(n.o.Name, method); err != nil { // the other node would refuse it
			return nil, err
		}
		reportsLevel := method == string(methodPing) || method == string(methodBootstrap)
		if err := n.checkPeer(node); err != nil && !reportsLevel {
			return nil, errutil.Mark(err, wire.ErrUnreachable)
		}
	}
	return n.port.Call(ctx, node, method, request)
}
