package query

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"quorumta/queue/call"
	"quorumta/queue/feed"
	"quorumta/queue/search/index"
	"quorumta/queue/state"
)

// queryTime is how long this node waits for a leader before it answers from its own replica.
const queryTime = 5 * time.Second

// scanTime is how long a shard goes through messages for one answer. It is far below queryTime, so
// that a busy leader gives a shorter answer and is not taken for one that is out of reach.
const scanTime = time.Second

// Options says where answers come from. Every field but Filter and Index is needed. The functions are
// called from many goroutines.
type Options struct {
	// Node is this node's name.
	Node     string
	Members  call.Members
	Leaders  call.Leaders
	Replicas Replicas
	// Spawn runs f in a goroutine, with a context that ends with the queue. It reports
	// false if none may be run any more.
	Spawn func(f func(context.Context)) bool
	Now   func() time.Time
	// Filter compiles the expression of a Selection; nil: none is allowed.
	Filter func(expr string) (func(*state.Message) (bool, error), error)
	// Index finds messages; nil: the history is gone through.
	Index *index.Index
}

// Replicas are those that this node has of the shards. The asker calls the methods from
// many goroutines.
type Replicas interface {
	// View calls f with the state as it is now, and fails where there is none here.
	View(shard uint16, f func(state.Reader)) error
	// Glance is View for one question, which costs less where memory has the answer. That may be
	// newer than what View shows.
	Glance(shard uint16, f func(state.Reader)) error
	// Follow follows what is folded from now on; nil where there is none here.
	Follow(shard uint16) *feed.Follower[state.Record]
}

// Asker asks the shards. Its methods are safe for concurrent use.
type Asker struct {
	o        Options
	readings readings
	tally    tally
	backlogs backlogs
	touches  touches
	// searches has a place for each search that runs here.
	searches chan struct{}
}

// New makes an asker.
func New(o Options) *Asker { return &Asker{o: o, searches: make(chan struct{}, mostSearches)} }

// anyReplica is the end of the names of methods that any replica answers, not
// only the leader's.
const anyReplica = ".any"

// Handlers are the methods that other nodes call, by name.
func (a *Asker) Handlers() map[string]call.Handler {
	return map[string]call.Handler{
		callList:               call.HandlerOf(inOffice(a, a.serveList)),
		callCount:              call.HandlerOf(inOffice(a, a.serveCount)),
		callShow:               call.HandlerOf(inOffice(a, a.serveShow)),
		callList + anyReplica:  call.HandlerOf(a.serveList),
		callCount + anyReplica: call.HandlerOf(a.serveCount),
		callShow + anyReplica:  call.HandlerOf(a.serveShow),
		callAges:               call.HandlerOf(inOffice(a, a.serveAges)),
		callAges + anyReplica:  call.HandlerOf(a.serveAges),
		callTold:               call.HandlerOf(inOffice(a, a.serveTold)),
		callTold + anyReplica:  call.HandlerOf(a.serveTold),
		callPast:               call.HandlerOf(a.servePast),
		callNews:               call.HandlerOf(a.serveNews),
		callRead:               call.HandlerOf(a.serveRead),
		callNext:               call.HandlerOf(a.serveNext),
		callSearch:             call.HandlerOf(a.serveSearch),
		callBacklog:            call.HandlerOf(a.serveBacklog),
		callOutcomes:           call.HandlerOf(a.serveOutcomes),
	}
}

// request is a question to one shard.
type request interface{ of() uint16 }

// errNotInOffice: another node takes this one for the leader, but it is not one yet, or not
// any more.
var errNotInOffice = errors.New("this node is not the shard's leader, so its replica may be out of date")

// inOffice makes a handler that answers only while this node has the shard's office. A node
// that has just won an election does not know everything yet.
func inOffice[Q request, R any](a *Asker, serve func(context.Context, Q) (R, error)) func(context.Context, Q) (R, error) {
	return func(ctx context.Context, q Q) (R, error) {
		if !a.o.Leaders.Led(q.of()) {
			var none R
			return none, errNotInOffice
		}
		return serve(ctx, q)
	}
}

// ErrNoMap: this node has joined, and has not heard yet which shards there are.
var ErrNoMap = errors.New("this node has not received the cluster map yet; try again in a moment, or use another node")

// ErrNoReplica: the nodes that have a shard's replicas do not answer.
var ErrNoReplica = errors.New("no leader or replica is reachable; start the nodes that are down")

// shards lists all shards. It fails with ErrNoMap at a node that does not know them yet: an
// empty answer would be taken for an empty queue.
func (a *Asker) shards() ([]uint16, error) {
	if shards := a.o.Leaders.Shards(); len(shards) > 0 {
		return shards, nil
	}
	return nil, ErrNoMap
}

// eachShard asks the leaders of all shards at once. It also returns the shards for which
// another replica answered, so that the answer may be old.
func eachShard[Q, R any](ctx context.Context, a *Asker, method string, local func(context.Context, Q) (R, error), ask func(uint16) Q) ([]R, []uint16, error) {
	shards, err := a.shards()
	if err != nil {
		return nil, nil, err
	}
	answers, stale, errs := make([]R, len(shards)), make([]bool, len(shards)), make([]error, len(shards))
	var wg sync.WaitGroup
	for i, id := range shards {
		wg.Go(func() { answers[i], stale[i], errs[i] = atLeader(ctx, a, id, method, local, ask(id)) })
	}
	wg.Wait()
	var old []uint16
	for i, id := range shards {
		if stale[i] {
			old = append(old, id)
		}
	}
	return answers, old, errors.Join(errs...)
}

// atLeader asks the leader of a shard. If it cannot be reached, this node's replica answers
// or, if there is none, that of any other node; then the answer is stale.
func atLeader[Q, R any](ctx context.Context, a *Asker, shard uint16, method string, local func(context.Context, Q) (R, error), ask Q) (r R, stale bool, err error) {
	led := a.o.Leaders.Led(shard)
	if leader := a.o.Leaders.Leader(shard); !led && leader != "" && leader != a.o.Node {
		if r, err := askNode[Q, R](ctx, a, leader, method, ask); err == nil {
			return r, false, nil
		}
	}
	if r, err = local(ctx, ask); err == nil || a.here(shard) {
		return r, !led, err
	}
	for _, node := range a.o.Members.Others() {
		if r, there := askNode[Q, R](ctx, a, node, method+anyReplica, ask); there == nil {
			return r, true, nil
		}
	}
	return r, true, fmt.Errorf("%w: shard %d: %w", ErrNoReplica, shard, err)
}

func askNode[Q, R any](ctx context.Context, a *Asker, node, method string, ask Q) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTime)
	defer cancel()
	return call.Do[Q, R](ctx, a.o.Members.Call, node, method, ask)
}

// here reports whether this node has a replica of the shard.
func (a *Asker) here(shard uint16) bool {
	return a.o.Replicas.View(shard, func(state.Reader) {}) == nil
}
