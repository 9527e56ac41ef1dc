package query

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/internal/rpc"
	"quorumta/queue/feed"
	"quorumta/queue/search"
	"quorumta/queue/search/index"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// queryTimeout is how long this node waits for a leader before falling back to its own replica.
const queryTimeout = 5 * time.Second

// maxScanTime is how long a shard scans messages for one response. It is far below queryTimeout, so that a
// busy leader returns a shorter page instead of appearing unreachable.
const maxScanTime = time.Second

// Options holds the dependencies of a Client. All fields except CompileFilter, Locator, CountImported and Index are required. The functions
// are called concurrently.
type Options struct {
	// Node is this node's name.
	Node     string
	Members  rpc.Members
	Leaders  rpc.Leaders
	Replicas Replicas
	// Spawn runs f in a goroutine whose context is canceled when the queue stops. It returns false if the
	// queue is already stopping.
	Spawn func(f func(context.Context)) bool
	Now   func() time.Time
	// CompileFilter compiles the expression of a Selection. If it is nil, expressions are rejected.
	CompileFilter func(expr string) (Condition, error)
	// Locator returns a Locator for one scan, or nil if this node cannot route mail.
	Locator func() Locator
	// CountImported returns the number of a shard's imported messages that state.CountHeld does not count as
	// suspended. If it is nil, every count scans the shard.
	CountImported func(shard uint16, r state.Reader) uint64
	// Index is the search index. If it is nil, searches scan the history.
	Index *index.Index
}

// Replicas gives access to this node's shard replicas. Its methods are called concurrently.
type Replicas interface {
	// View calls f with a snapshot of the shard's state. It fails if this node has no replica.
	View(shard uint16, f func(state.Reader)) error
	// ViewCached is like View for a single lookup, and is cheaper if the data is cached. It may see newer data
	// than View.
	ViewCached(shard uint16, f func(state.Reader)) error
	// Follow subscribes to the records applied from now on. It returns nil if this node has no replica.
	Follow(shard uint16) *feed.Follower[state.Record]
}

// Client runs queries across shards. Its methods are safe for concurrent use.
type Client struct {
	o             Options
	readers       readerTable
	dueCache      dueCache
	backlogs      scanCache[backlogResponse]
	waiting       scanCache[*WaitingMail]
	recentChanges recentChanges
	// noLeaderAt is when a wait for a leader last failed, or nil.
	noLeaderAt atomic.Pointer[time.Time]
	// searches is a semaphore that limits concurrent searches on this node.
	searches chan struct{}
}

// New returns a Client that uses o.
func New(o Options) *Client { return &Client{o: o, searches: make(chan struct{}, maxSearches)} }

// statesSuffix is the suffix of the RPC methods whose query has a state that release 28b0bacb does not know. That release
// would find no mail for it, and all mail for its negation, but it cannot ignore an unknown method.
const statesSuffix = ".states"

// methodFor returns the variant of an RPC method that only nodes that understand q serve. q may be nil.
func methodFor[Q, R any](q *syntax.Query, method rpc.Method[Q, R]) rpc.Method[Q, R] {
	if q.HasNewState() {
		return method + statesSuffix
	}
	return method
}

// anyReplicaSuffix is the suffix of RPC methods that any replica serves, not only the leader.
const anyReplicaSuffix = ".any"

// Handlers returns the RPC handlers that other nodes call, by method name.
func (client *Client) Handlers() map[string]rpc.Handler {
	handlers := rpc.Handlers{}
	callNewest.Handle(handlers, client.serveNewest)
	callSinceCursor.Handle(handlers, client.serveSinceCursor)
	callRead.Handle(handlers, client.serveRead)
	callNext.Handle(handlers, client.serveNext)
	// Release 28b0bacb adds a suffix to these methods that depends on the filters of the request.
	for _, suffix := range []string{"", ".terms", ".key.terms", ".hop.key.terms", statesSuffix} {
		addLeaderQuery(handlers, callList+rpc.Method[listRequest, listResponse](suffix), leaderOnly(client, client.serveRemoteList), client.serveRemoteList)
		addLeaderQuery(handlers, callAges+rpc.Method[agesRequest, agesResponse](suffix), leaderOnly(client, client.serveAges), client.serveAges)
	}
	for _, suffix := range []string{"", ".terms", ".partial.terms", ".hop.key.terms", statesSuffix} {
		addLeaderQuery(handlers, callSearch+rpc.Method[searchRequest, search.Page](suffix), client.serveSearch, client.serveSearch)
	}
	addLeaderQuery(handlers, callHistories, client.serveHistories, client.serveHistories)
	addLeaderQuery(handlers, callCount, leaderOnly(client, client.serveCount), client.serveCount)
	addLeaderQuery(handlers, callShow, leaderOnly(client, client.serveShow), client.serveShow)
	addLeaderQuery(handlers, callAppEvents, leaderOnly(client, client.serveAppEvents), client.serveAppEvents)
	addLeaderQuery(handlers, callRetained, leaderOnly(client, client.serveRetained), client.serveRetained)
	addLeaderQuery(handlers, callTotals, leaderOnly(client, client.serveTotals), client.serveTotals)
	addLeaderQuery(handlers, callBacklog, client.serveBacklog, client.serveBacklog)
	addLeaderQuery(handlers, callWaiting, client.serveWaiting, client.serveWaiting)
	addLeaderQuery(handlers, callAttemptStats, client.serveAttemptStats, client.serveAttemptStats)
	return handlers
}

// addLeaderQuery registers both methods that queryLeader calls: the leader's, and the fallback on any replica.
func addLeaderQuery[Q, R any](handlers rpc.Handlers, method rpc.Method[Q, R], leader, replica func(context.Context, Q) (R, error)) {
	method.Handle(handlers, leader)
	(method + anyReplicaSuffix).Handle(handlers, replica)
}

// shardRequest is a query addressed to one shard.
type shardRequest interface{ shardID() uint16 }

// errNotLeader means that the caller took this node for the leader, but it is not the active leader yet, or no
// longer is.
var errNotLeader = errors.New("this node is not the shard's leader, so its replica may be out of date")

// leaderOnly wraps serve so that it fails unless this node is the shard's active leader. A node that has just
// won an election may not have applied all entries yet.
func leaderOnly[Q shardRequest, R any](client *Client, serve func(context.Context, Q) (R, error)) func(context.Context, Q) (R, error) {
	return func(ctx context.Context, q Q) (R, error) {
		if !client.o.Leaders.IsActiveLeader(q.shardID()) {
			var zero R
			return zero, errNotLeader
		}
		return serve(ctx, q)
	}
}

// ErrNoMap means that this node has joined the cluster but has not yet received the list of shards.
var ErrNoMap = errors.New("this node has not received the cluster map (membership and shard placement) yet; try again in a moment, or use another node")

// ErrNoReplica means that no node with a replica of the shard responds.
var ErrNoReplica = errors.New("no leader or replica is reachable; start the nodes that are down")

// shards returns all shard IDs. It fails with ErrNoMap if they are not known yet, because an empty result
// would look like an empty queue.
func (client *Client) shards() ([]uint16, error) {
	if shards := client.o.Leaders.Shards(); len(shards) > 0 {
		return shards, nil
	}
	return nil, ErrNoMap
}

// queryAllShards queries all shard leaders concurrently. It also returns the shards for which another replica
// responded, whose results may be stale.
func queryAllShards[Q, R any](
	ctx context.Context, client *Client, method rpc.Method[Q, R], local func(context.Context, Q) (R, error), req func(uint16) Q,
) ([]R, []uint16, error) {
	shards, err := client.shards()
	if err != nil {
		return nil, nil, err
	}
	responses := make([]R, len(shards))
	stale := make([]bool, len(shards))
	errs := make([]error, len(shards))
	var wg sync.WaitGroup
	for i, id := range shards {
		wg.Go(func() { responses[i], stale[i], errs[i] = queryLeader(ctx, client, id, method, local, req(id)) })
	}
	wg.Wait()
	var staleShards []uint16
	for i, id := range shards {
		if stale[i] {
			staleShards = append(staleShards, id)
		}
	}
	return responses, staleShards, errors.Join(errs...)
}

// queryLeader sends a query to the shard's leader. If that fails, it falls back to this node's replica or, if
// there is none, to any other node's, and marks the result as stale.
func queryLeader[Q, R any](
	ctx context.Context, client *Client, shard uint16, method rpc.Method[Q, R], local func(context.Context, Q) (R, error), req Q,
) (r R, stale bool, err error) {
	localIsCurrent := client.o.Leaders.IsActiveLeader(shard)
	leader := client.o.Leaders.Leader(shard)
	if !localIsCurrent && leader != "" && leader != client.o.Node {
		r, err = queryNode(ctx, client, leader, method, req)
		if err == nil {
			return r, false, nil
		}
	}
	r, err = local(ctx, req)
	if err == nil || client.hasReplica(shard) {
		return r, !localIsCurrent, err
	}
	for _, node := range client.o.Members.Holders(shard) {
		if r, replicaErr := queryNode(ctx, client, node, method+anyReplicaSuffix, req); replicaErr == nil {
			return r, true, nil
		}
	}
	return r, true, fmt.Errorf("shard %d: %w (last error: %w)", shard, ErrNoReplica, err)
}

// queryNode makes one RPC to node, limited to queryTimeout.
func queryNode[Q, R any](ctx context.Context, client *Client, node string, method rpc.Method[Q, R], req Q) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return method.Call(ctx, client.o.Members.Call, node, req)
}

// hasReplica reports whether this node has a replica of the shard.
func (client *Client) hasReplica(shard uint16) bool {
	return client.o.Replicas.View(shard, func(state.Reader) {}) == nil
}
