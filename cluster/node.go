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
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"quorumta/cluster/controller"
	"quorumta/cluster/digest"
	"quorumta/cluster/disk"
	"quorumta/cluster/group"
	"quorumta/cluster/identity"
	"quorumta/cluster/lead"
	"quorumta/cluster/peers"
	"quorumta/cluster/replicas"
	"quorumta/cluster/store"
	"quorumta/cluster/wire"
)

// Node is one member of the cluster. Its methods are safe for concurrent use
// unless it is said.
type Node struct {
	o          Options
	identity   *identity.Identity
	boot       uint64
	local      any // a *local: see there
	port       *wire.Port
	atlas      *atlas
	peers      *peers.Peers
	controller *controller.Controller
	digests    *digest.Comparer
	mover      *lead.Mover
	disk       *disk.Watch
	health     health
	first      firstStart
	clones     metric.Int64Counter
	serving
	hosted
}

// local is a Node with its store and its replicas, whose types lead to Pebble's. The compiler makes
// the code of Pebble's generic types anew in each package that can reach them by fields or methods,
// also unexported ones. That takes a second for each, so no field or method of Node names them.
type local struct {
	*Node
	store    *store.Store
	replicas *replicas.Set[*replica]
	ready    []group.Options // replicas that were opened before Host
}

func localOf(n *Node) *local { return n.local.(*local) }

// serving is whether this process takes mail (see OnLeaving).
type serving struct {
	stopServing func(context.Context) error // given to OnLeaving
	serves      atomic.Bool                 // stopServing was given, and has not returned
}

// hosted are the machines that fold the shards' entries.
type hosted struct {
	machine func(ShardID) Machine // given by Host
	// machines are those that were made and not closed. They belong to the goroutine that
	// calls Host, and then to the keeper's.
	machines map[ShardID]Machine
}

// Levels of the cluster's format that are about nodes: until a level is reached each can go
// back to an older program.
const (
	// largeLevel is the first at which a node keeps large values in files of their own.
	largeLevel = 4
	// framedLevel is the first at which replicas send appends in frames of our own.
	framedLevel = 5
	// patientLevel is the first at which a leader asks followers for patience: an older
	// program would forget after a restart what it has promised.
	patientLevel = 7
)

// newNode has all that needs no disk.
func newNode(o Options) *Node {
	n := &Node{o: o, hosted: hosted{machines: map[ShardID]Machine{}}}
	n.local = &local{Node: n, replicas: replicas.NewSet[*replica]()}
	n.peers = peers.New(n.ping, n.heard)
	n.mover = n.newMover()
	var boot [8]byte
	_, _ = rand.Read(boot[:])
	n.boot = binary.BigEndian.Uint64(boot[:]) | 1
	return n
}

// Open opens the node's stores and identity. Nothing runs before Run.
func Open(o Options) (*Node, error) {
	if err := o.complete(); err != nil {
		return nil, err
	}
	n := newNode(o)
	var err error
	n.identity, err = n.openIdentity()
	if err != nil {
		return nil, err
	}
	n.controller = n.newController()
	m, err := n.firstMap()
	if err != nil {
		return nil, err
	}
	if err := n.tooOld(m); err != nil {
		return nil, err
	}
	n.atlas = newAtlas(m)
	n.prepareFirstStart()
	if n.clones, err = newCloneCounter(o.Meter); err != nil {
		return nil, err
	}
	if n.digests, err = n.newComparer(); err != nil {
		return nil, err
	}
	if n.disk, err = n.newDiskWatch(); err != nil {
		return nil, err
	}
	n.port, err = wire.New(wire.Options{
		Self:    n.identity.RaftID(),
		Cluster: n.identity.Cluster(),
		Listen:  o.Listen,
		Members: o.Members,
		TLS:     o.TLS,
		Join:    o.Join,
		CA:      o.CA,
		Errors:  remoteErrors,

		Authorities: n.Authorities,
		Admits:      n.Admits,
		Refusal:     n.refusal,
		Refused:     n.refused,

		Zone:    n.otherZone,
		Network: o.Network,
		Log:     o.Log,
		Meter:   o.Meter,
	})
	if err != nil {
		return nil, err
	}
	localOf(n).store, err = store.Open(store.Options{
		Dir: o.Dir, FS: o.FS, MemoryBytes: o.MemoryBytes, Ballast: ballastOf(o.FreeDisk), Log: o.Log, Fatal: n.fatal, Synced: n.disk.Synced,
		Apart: func() bool { return n.atlas.Now().Level >= largeLevel },
		Level: func() int { return n.atlas.Now().Level },
	})
	if err != nil {
		return nil, err
	}
	n.identity.WriteBy(localOf(n).store.FS())
	if err := localOf(n).openAll(); err != nil {
		return nil, errors.Join(err, localOf(n).store.Close())
	}
	return n, nil
}

// openIdentity reads the node's identity, or creates one in an empty directory if that is permitted.
func (n *Node) openIdentity() (*identity.Identity, error) {
	o := n.o
	return identity.Open(identity.Owner{
		FS: o.FS, Dir: o.Dir, Name: o.Name, Cluster: o.ClusterID, Incarnation: o.Incarnations[o.Name], Witness: o.Witness,
		NewIncarnation: o.FirstStart != nil,
		// A certificate that names an incarnation came from init or a join, so the node has run before.
		Alone: o.alone() && n.certificate().Incarnation == "",
	})
}

// Host gives the node the maker of its shards' machines. It is called once,
// before Run; machine is called then for the shards that are here, and later,
// from another goroutine, for those that come. What a Machine can be beside:
// group.Skipper, group.Restorer, Emptier, Closer.
func (n *Node) Host(machine func(ShardID) Machine) {
	n.machine = machine
	for _, spec := range localOf(n).ready {
		s, _ := n.atlas.Now().Shard(spec.Shard)
		if err := localOf(n).host(spec, s.Sealed); err != nil {
			n.o.Log.Error("cannot open a replica", "shard", spec.Shard, "err", err)
		}
	}
	localOf(n).ready = nil
	n.handleOwn()
}

// Handle gives the node the handler of a method. It is called before Run.
func (n *Node) Handle(method string, h Handler) { n.port.Handle(method, h) }

// Run runs the node until ctx ends; when it returns nothing of it is running.
// It ends by itself with ErrRemoved when the node is no member any more.
func (n *Node) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer n.publish()()
	// The port outlives the groups, which hand over and answer to the last.
	portCtx, closePort := context.WithCancel(context.WithoutCancel(ctx))
	defer closePort()
	n.health.closePort.Store(&closePort)
	ended := make(chan error, 1)
	go func() {
		err := n.port.Run(portCtx)
		cancel()
		ended <- err
	}()
	defer context.AfterFunc(ctx, localOf(n).store.Hurry)()
	localOf(n).replicas.Start(ctx)
	var running sync.WaitGroup
	for _, loop := range []func(context.Context){n.keep, n.becomeMember, n.peers.Run, n.controller.Run, n.reconcile, n.mover.Run, n.digests.Run, n.watchZones} {
		running.Go(func() { loop(ctx) })
	}
	running.Go(func() { n.reclaim(ctx) })
	// The watch of the disk ends last: replicas would wait for ever for one that hangs.
	var watching sync.WaitGroup
	watchCtx, endWatch := context.WithCancel(context.WithoutCancel(ctx))
	watching.Go(func() { n.disk.Run(watchCtx) })
	running.Wait()
	localOf(n).replicas.Wait()
	endWatch()
	watching.Wait()
	closePort()
	return errors.Join(<-ended, n.health.whyEnded())
}

// Close closes the stores. It is called after Run has returned.
func (n *Node) Close() error { return localOf(n).store.Close() }

// Name is the node's name.
func (n *Node) Name() string { return n.o.Name }

// Incarnation identifies the node's data directory.
func (n *Node) Incarnation() string { return n.identity.Incarnation() }

// Boot is drawn when the node is opened: it tells one run from the next.
func (n *Node) Boot() uint64 { return n.boot }

// ClusterID is the cluster's random id.
func (n *Node) ClusterID() string { return n.identity.Cluster() }

// group is the shard's replica here.
func (n *local) group(shard ShardID) (*replica, error) {
	r, open := n.replicas.Get(shard)
	if !open {
		return nil, fmt.Errorf("%w: %d", ErrNoSuchShard, shard)
	}
	return r, nil
}

// holder is the shard's replica here, if that has a state: a witness's has none.
func (n *local) holder(shard ShardID) (*replica, error) {
	if n.bears(shard) {
		return nil, fmt.Errorf("%w: %d (a witness holds no queue)", ErrNoSuchShard, shard)
	}
	return n.group(shard)
}

// Leader is who leads the shard as far as this node knows; "" if nobody does.
// Without a replica that knows, it is who has said so lately.
func (n *Node) Leader(shard ShardID) string {
	r, open := localOf(n).replicas.Get(shard)
	if open {
		if id := r.Leader(); id != "" {
			return nameOf(id)
		}
	}
	leader, at := n.peers.Leader(shard)
	if open && at.Term < r.Status().Term {
		return "" // it was said of a term that is over
	}
	return leader
}

// Term is the term of the office that this node holds and may act in: Lead was
// called and the lease runs. ok is false otherwise, and while the replicas of
// the shard are known to differ without a majority that is equal (PROTOCOL 23):
// what is proposed then is taken, but nothing may be delivered.
func (n *Node) Term(shard ShardID) (term uint64, ok bool) {
	g, err := localOf(n).group(shard)
	if err != nil || n.err() != nil || n.digests.Doubted(shard) {
		return 0, false
	}
	return g.Term()
}

// Propose has the entry committed and applied and returns the machine's
// results. It fails with ErrNotLeader when this node does not hold the office
// of the term, and nothing was proposed; with ErrUnknownOutcome when it cannot
// tell; with ErrTooLarge beyond MaxEntry. The data are the log's from then on, also
// when it fails: they must not be changed.
func (n *Node) Propose(ctx context.Context, shard ShardID, term uint64, data []byte) ([]Result, error) {
	g, err := localOf(n).group(shard)
	if err != nil {
		return nil, err
	}
	if err := n.err(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	if s, ok := n.atlas.Now().Shard(shard); ok && s.Sealed != 0 {
		return nil, fmt.Errorf("%w: shard %d has retired", ErrNotLeader, shard)
	}
	if above := trace.SpanContextFromContext(ctx); !above.IsValid() || above.IsRemote() {
		return g.Propose(ctx, term, data) // for many at once: a span of its own would belong to nothing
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

// RoundTrip is how long a majority of the shard's replicas takes to answer this node at least,
// their disks left aside; 0 where it does not lead the shard, or does not know.
func (n *Node) RoundTrip(shard ShardID) time.Duration {
	g, err := localOf(n).group(shard)
	if err != nil {
		return 0
	}
	return g.RoundTrip()
}

// Barrier returns when this node, as the shard's leader, has applied every
// entry committed before the call. It fails as Propose does.
func (n *Node) Barrier(ctx context.Context, shard ShardID) error {
	g, err := localOf(n).group(shard)
	if err != nil {
		return err
	}
	return g.Barrier(ctx)
}

// View is a consistent view of this node's replica as it is now. The caller
// closes it soon: it pins memory and files.
func (n *Node) View(shard ShardID) (View, func(), error) {
	g, err := localOf(n).holder(shard)
	if err != nil {
		return nil, nil, err
	}
	v := g.View()
	return v, v.Close, nil
}

// Row reads one key of this node's replica as it is now; nil if there is none. It costs less
// than a view, for who needs no two rows of one moment. It must not be changed.
func (n *Node) Row(shard ShardID, key []byte) ([]byte, error) {
	g, err := localOf(n).holder(shard)
	if err != nil {
		return nil, err
	}
	return g.Row(key), nil
}

// Call runs a method on another node, or on this one. An error that the
// handler returned comes back as *CallError; ErrUnreachable means that it may
// or may not have run.
func (n *Node) Call(ctx context.Context, node, method string, request []byte) ([]byte, error) {
	return n.port.Call(ctx, node, method, request)
}
