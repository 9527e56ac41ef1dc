package permits

import (
	"context"
	"hash/fnv"
	"slices"
	"strconv"
	"sync"
	"time"
	"weak"

	"quorumta/internal/goroutine"
	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
)

const (
	callGrant    rpc.Method[grantRequest, grantResponse]       = "queue.permits"
	callHoldings rpc.Method[holdingsRequest, holdingsResponse] = "queue.permits.held"
	// refreshInterval is how often the leaders are polled. A change in demand triggers an earlier poll, but
	// polls are at least minRefreshGap apart, or minUrgentRefreshGap while a connection is changing hands.
	refreshInterval     = 250 * time.Millisecond
	minRefreshGap       = 50 * time.Millisecond
	minUrgentRefreshGap = time.Millisecond
	// maxKeys is the maximum number of keys in one request.
	maxKeys = 2000
)

// Options holds the dependencies of a Node. All fields but LacksQuorum are required. The functions are called
// concurrently.
type Options struct {
	// Node is this node's name.
	Node    string
	Members rpc.Members
	Leaders rpc.Leaders
	// Now is a monotonic clock.
	Now func() time.Time
	// LacksQuorum reports whether this node can commit to no shard.
	LacksQuorum func() bool
}

// Node holds this node's permits, and divides the limits whose owner shard this node leads. Its methods are
// safe for concurrent use.
type Node struct {
	o              Options
	wakeup         chan struct{} // sent to by wake
	urgentWakeup   chan struct{} // sent to by hurry
	granted        chan struct{}
	reportRequests chan string // sent to by recall
	ledgers

	permitsMu sync.Mutex // guards the fields below, and is acquired before Permit.mu
	// permits finds each permit for as long as anybody holds it. The others are deleted at the size pruneAtCount.
	permits      map[string]weak.Pointer[Permit]
	pruneAtCount int
	// polled lists the permits that have been used lately.
	polled []*Permit
	// terms holds the newest leader term seen for each shard.
	terms map[uint16]uint64
}

// New returns a Node. It sends no requests until Run is called.
func New(o Options) *Node {
	return &Node{
		o: o, wakeup: make(chan struct{}, 1), urgentWakeup: make(chan struct{}, 1), granted: make(chan struct{}, 1),
		reportRequests: make(chan string, maxReportRequests), byShard: map[uint16]*ledger{},
		permits: map[string]weak.Pointer[Permit]{}, terms: map[uint16]uint64{},
	}
}

// wake triggers an early refresh.
func (nd *Node) wake() { goroutine.Signal(nd.wakeup) }

// refreshNow triggers a refresh without the usual gap.
func (nd *Node) refreshNow() { goroutine.Signal(nd.urgentWakeup) }

// Granted returns a channel that is signaled when one of this node's grants grows. It must have only one
// receiver.
func (nd *Node) Granted() <-chan struct{} { return nd.granted }

// ownerShard returns the shard whose leader divides the limit for key, or false if there are no shards.
func ownerShard(shards []uint16, key string) (uint16, bool) {
	best := ""
	found := uint16(0)
	for _, id := range shards {
		if p := rendezvousHash(key, strconv.Itoa(int(id))); best == "" || p < best {
			best = p
			found = id
		}
	}
	return found, best != ""
}

// rendezvousHash returns a rendezvous hash that orders members or shards differently for each key.
func rendezvousHash(key, name string) string {
	h := fnv.New128a()
	_, _ = h.Write([]byte(name + "\x00" + key))
	return string(h.Sum(nil))
}

// grantRequest carries a node's reports for the keys that one shard owns.
type grantRequest struct {
	Shard   uint16        `json:"shard"`
	Node    string        `json:"node"`
	Reports []usageReport `json:"reports"`
}

// grantResponse holds one grant per report, and the leader's term. It is empty if the node does not lead the
// shard.
type grantResponse struct {
	Term   uint64  `json:"term"`
	Grants []Grant `json:"grants"`
}

// holdingsRequest is a new leader's request for a node's current grants in a shard. Term is the leader's term.
type holdingsRequest struct {
	Shard uint16 `json:"shard"`
	Term  uint64 `json:"term"`
}

// holdingsResponse is the response to a holdingsRequest.
type holdingsResponse struct {
	Reports []usageReport `json:"reports"`
}

// Handlers returns the RPC handlers that other nodes call, by method name.
func (nd *Node) Handlers() map[string]rpc.Handler {
	handlers := rpc.Handlers{}
	callGrant.Handle(handlers, nd.serveGrants)
	callHoldings.Handle(handlers, nd.serveHoldings)
	callChanged.Handle(handlers, nd.serveChanged)
	return handlers
}

// Run keeps renewing this node's permits until ctx is canceled.
func (nd *Node) Run(ctx context.Context) {
	var recalls sync.WaitGroup
	defer recalls.Wait()
	recalls.Go(func() { nd.sendReportRequests(ctx) })
	tick := time.NewTicker(refreshInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		nd.refresh(ctx)
		nd.evictExpired(nd.o.Now())
		nd.awaitRefresh(ctx, tick.C)
	}
}

// awaitRefresh waits until the next refresh is due or ctx is canceled.
func (nd *Node) awaitRefresh(ctx context.Context, tick <-chan time.Time) {
	if nd.isIdle() { // no request was sent, so no gap is needed
		select {
		case <-ctx.Done():
		case <-nd.urgentWakeup:
		case <-nd.wakeup:
		case <-time.After(timeutil.UntilAlignedTick(refreshInterval)):
		}
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(minUrgentRefreshGap):
	}
	select {
	case <-ctx.Done():
	case <-nd.urgentWakeup:
		return
	case <-time.After(minRefreshGap - minUrgentRefreshGap):
	}
	select {
	case <-ctx.Done():
	case <-nd.urgentWakeup:
	case <-nd.wakeup:
	case <-tick:
	}
}

// isIdle reports whether no permit has been used lately.
func (nd *Node) isIdle() bool {
	nd.permitsMu.Lock()
	defer nd.permitsMu.Unlock()
	return len(nd.polled) == 0
}

// refresh reports the permits in use to the leaders of their owner shards, concurrently, and stores the new
// grants.
func (nd *Node) refresh(ctx context.Context) {
	now := nd.o.Now()
	shards := nd.o.Leaders.Shards()
	requested := map[string]*Permit{}
	byShard := map[uint16]*grantRequest{}
	for _, p := range nd.livePermits() {
		r, inUse := p.report(now)
		if !inUse {
			continue
		}
		shard, ok := ownerShard(shards, p.key)
		if !ok {
			continue
		}
		q := byShard[shard]
		if q == nil {
			q = &grantRequest{Shard: shard, Node: nd.o.Node}
			byShard[shard] = q
		}
		if len(q.Reports) < maxKeys {
			q.Reports = append(q.Reports, r)
			requested[p.key] = p
		}
	}
	var wg sync.WaitGroup
	for _, q := range byShard {
		wg.Go(func() {
			a, err := nd.requestGrants(ctx, *q)
			if err != nil || len(a.Grants) != len(q.Reports) {
				return
			}
			nd.permitsMu.Lock()
			defer nd.permitsMu.Unlock()
			if a.Term < nd.terms[q.Shard] {
				return
			}
			nd.terms[q.Shard] = a.Term
			for i, r := range q.Reports {
				requested[r.Key].storeGrant(a.Grants[i], now)
			}
		})
	}
	wg.Wait()
}

// requestGrants sends q to the shard's leader. It serves q locally if this node is the leader or none is
// known.
func (nd *Node) requestGrants(ctx context.Context, q grantRequest) (grantResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	leader := nd.o.Leaders.Leader(q.Shard)
	if _, isLeader := nd.o.Leaders.Term(q.Shard); isLeader || leader == "" || leader == nd.o.Node {
		return nd.serveGrants(ctx, q)
	}
	return callGrant.Call(ctx, nd.o.Members.Call, leader, q)
}

// serveGrants computes a grant for each report. The response is empty unless this node leads the shard.
func (nd *Node) serveGrants(ctx context.Context, q grantRequest) (grantResponse, error) {
	term, ok := nd.o.Leaders.Term(q.Shard)
	if !ok {
		return grantResponse{}, nil
	}
	nd.ensureLedger(ctx, q.Shard, term)
	a := grantResponse{Term: term, Grants: make([]Grant, len(q.Reports))}
	nodes := len(nd.o.Members.Others()) + 1
	nd.ledgers.mu.Lock()
	b := nd.ledgers.byShard[q.Shard]
	var nodesToPoll []string
	for i, r := range q.Reports {
		g, others := b.grant(q.Node, r, nodes, nd.o.Now())
		a.Grants[i] = g
		nodesToPoll = append(nodesToPoll, others...)
	}
	nd.ledgers.mu.Unlock()
	slices.Sort(nodesToPoll)
	for _, node := range slices.Compact(nodesToPoll) {
		nd.requestReport(node)
	}
	if now, ok := nd.o.Leaders.Term(q.Shard); !ok || now != term {
		return grantResponse{}, nil // lost leadership in the meantime
	}
	return a, nil
}

// ensureLedger must be called before a leader makes grants. On the first call in a term, it creates the ledger
// and asks all members for their grants from earlier terms.
func (nd *Node) ensureLedger(ctx context.Context, shard uint16, term uint64) {
	nd.ledgers.mu.Lock()
	b := nd.ledgers.byShard[shard]
	if b != nil && b.term == term {
		nd.ledgers.mu.Unlock()
		return
	}
	b = &ledger{term: term, startedAt: nd.o.Now(), keys: map[string]map[string]*holder{}}
	nd.ledgers.byShard[shard] = b
	nd.ledgers.mu.Unlock()

	request := holdingsRequest{shard, term}
	own, err := nd.serveHoldings(ctx, request)
	results := callHoldings.CallAll(ctx, nd.o.Members.Call, nd.o.Members.Others(), leaseDuration, request)
	results = append(results, rpc.Result[holdingsResponse]{Node: nd.o.Node, Response: own, Err: err})
	nd.ledgers.mu.Lock()
	defer nd.ledgers.mu.Unlock()
	settled := true
	now := nd.o.Now()
	for _, held := range results {
		settled = settled && held.Err == nil
		for _, r := range held.Response.Reports {
			if b.keys[r.Key][held.Node] == nil { // otherwise a newer report has arrived
				b.recordReport(held.Node, r, now)
			}
		}
	}
	b.complete = b.complete || settled
}

// serveHoldings returns this node's current grants to a new leader, and fences off earlier terms.
func (nd *Node) serveHoldings(_ context.Context, q holdingsRequest) (holdingsResponse, error) {
	nd.permitsMu.Lock()
	nd.terms[q.Shard] = max(nd.terms[q.Shard], q.Term)
	nd.permitsMu.Unlock()
	var all holdingsResponse
	now := nd.o.Now()
	shards := nd.o.Leaders.Shards()
	for _, p := range nd.livePermits() {
		if shard, _ := ownerShard(shards, p.key); shard != q.Shard {
			continue
		}
		if r, inUse := p.report(now); inUse {
			all.Reports = append(all.Reports, r)
		}
	}
	return all, nil
}
