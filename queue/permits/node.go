package permits

import (
	"context"
	"hash/fnv"
	"strconv"
	"sync"
	"time"

	"quorumta/queue/call"
)

const (
	callAsk  = "queue.permits"
	callHeld = "queue.permits.held"
	// pace is how often the leaders are asked. They are asked sooner when more is wanted, or
	// something was given up, but never twice within haste.
	pace  = 250 * time.Millisecond
	haste = 50 * time.Millisecond
	// mostKeys is for how many keys a leader is asked at once.
	mostKeys = 2000
)

// Options says what a Node works with; every field is needed. The functions are
// called from many goroutines.
type Options struct {
	// Node is this node's name.
	Node    string
	Members call.Members
	Leaders call.Leaders
	// Now is a monotonic clock.
	Now func() time.Time
}

// Node has this node's parts of all limits, and divides the limits whose home shard this node
// leads. Its methods are safe for concurrent use.
type Node struct {
	o       Options
	bell    chan struct{} // sent to by wake
	granted chan struct{}
	divisions

	held    sync.Mutex // of what follows
	permits map[string]*Permit
}

// New makes a Node. It asks nobody before Run.
func New(o Options) *Node {
	return &Node{
		o: o, bell: make(chan struct{}, 1), granted: make(chan struct{}, 1), divisions: divisions{byShard: map[uint16]*division{}}, permits: map[string]*Permit{},
	}
}

// Permit returns this node's part of the limit under a key. connections is the limit for all
// nodes together, 0 for none.
func (d *Node) Permit(key string, connections int) *Permit {
	d.held.Lock()
	defer d.held.Unlock()
	p := d.permits[key]
	if p == nil {
		now := d.o.Now()
		p = &Permit{key: key, node: d, until: now, seen: now}
		d.permits[key] = p
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limit = connections
	return p
}

func (d *Node) all() []*Permit {
	d.held.Lock()
	defer d.held.Unlock()
	list := make([]*Permit, 0, len(d.permits))
	now := d.o.Now()
	for key, p := range d.permits {
		if p.forgettable(now) {
			delete(d.permits, key)
			continue
		}
		list = append(list, p)
	}
	return list
}

func (d *Node) wake() { ring(d.bell) }

func ring(bell chan struct{}) {
	select {
	case bell <- struct{}{}:
	default:
	}
}

// Granted is sent to when this node was given a larger part of some limit. It has one reader.
func (d *Node) Granted() <-chan struct{} { return d.granted }

// home returns the shard whose leader divides the limit under a key.
func home(shards []uint16, key string) (uint16, bool) {
	best, found := "", uint16(0)
	for _, id := range shards {
		if p := order(key, strconv.Itoa(int(id))); best == "" || p < best {
			best, found = p, id
		}
	}
	return found, best != ""
}

// order is a hash by which members, or shards, are put into an order that differs from key to
// key.
func order(key, name string) string {
	h := fnv.New128a()
	_, _ = h.Write([]byte(name + "\x00" + key))
	return string(h.Sum(nil))
}

// question is what a node tells the leader of a shard about all keys that have their home there.
type question struct {
	Shard   uint16   `json:"shard"`
	Node    string   `json:"node"`
	Reports []report `json:"reports"`
}

// answer has a grant for each report, and the term of the leader who gives them. It has none
// from a node that does not lead the shard.
type answer struct {
	Term   uint64  `json:"term"`
	Grants []Grant `json:"grants"`
}

// inquiry is how a new leader asks a node what it holds under the keys of a shard. Term is the
// leader's.
type inquiry struct {
	Shard uint16 `json:"shard"`
	Term  uint64 `json:"term"`
}

// holdings is the answer.
type holdings struct {
	Reports []report `json:"reports"`
}

// Handlers are the methods that other nodes call, by name.
func (d *Node) Handlers() map[string]call.Handler {
	return map[string]call.Handler{callAsk: call.HandlerOf(d.serve), callHeld: call.HandlerOf(d.serveHeld)}
}

// Run asks the leaders for this node's parts until ctx ends.
func (d *Node) Run(ctx context.Context) {
	tick := time.NewTicker(pace)
	defer tick.Stop()
	for ctx.Err() == nil {
		d.refresh(ctx)
		rest := time.NewTimer(haste)
		select {
		case <-ctx.Done():
		case <-rest.C:
		}
		rest.Stop()
		select {
		case <-ctx.Done():
		case <-d.bell:
		case <-tick.C:
		}
	}
}

// refresh asks the leaders of all home shards at once.
func (d *Node) refresh(ctx context.Context) {
	now, shards := d.o.Now(), d.o.Leaders.Shards()
	asked := map[string]*Permit{}
	byShard := map[uint16]*question{}
	for _, p := range d.all() {
		r, tell := p.report(now)
		shard, ok := home(shards, p.key)
		if !tell || !ok {
			continue
		}
		q := byShard[shard]
		if q == nil {
			q = &question{Shard: shard, Node: d.o.Node}
			byShard[shard] = q
		}
		if len(q.Reports) < mostKeys {
			q.Reports = append(q.Reports, r)
			asked[p.key] = p
		}
	}
	var asking sync.WaitGroup
	for _, q := range byShard {
		asking.Go(func() {
			a, err := d.askLeader(ctx, *q)
			if err != nil || len(a.Grants) != len(q.Reports) {
				return
			}
			for i, r := range q.Reports {
				asked[r.Key].take(a.Grants[i], now, a.Term)
			}
		})
	}
	asking.Wait()
}

func (d *Node) askLeader(ctx context.Context, q question) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	leader := d.o.Leaders.Leader(q.Shard)
	if _, led := d.o.Leaders.Term(q.Shard); led || leader == "" || leader == d.o.Node {
		return d.serve(ctx, q)
	}
	return call.Do[question, answer](ctx, d.o.Members.Call, leader, callAsk, q)
}

// serve answers a question, if this node leads the shard.
func (d *Node) serve(ctx context.Context, q question) (answer, error) {
	term, ok := d.o.Leaders.Term(q.Shard)
	if !ok {
		return answer{}, nil
	}
	d.askMembers(ctx, q.Shard, term)
	a := answer{Term: term, Grants: make([]Grant, len(q.Reports))}
	nodes := len(d.o.Members.Others()) + 1
	d.divisions.mu.Lock()
	b := d.divisions.byShard[q.Shard]
	for i, r := range q.Reports {
		a.Grants[i] = b.give(q.Node, r, nodes, d.o.Now())
	}
	d.divisions.mu.Unlock()
	if now, ok := d.o.Leaders.Term(q.Shard); !ok || now != term {
		return answer{}, nil // deposed meanwhile
	}
	return a, nil
}

// askMembers is called before a leader gives out anything. The first time in a term it asks all
// members what they hold from earlier terms.
func (d *Node) askMembers(ctx context.Context, shard uint16, term uint64) {
	d.divisions.mu.Lock()
	b := d.divisions.byShard[shard]
	if b != nil && b.office == term {
		d.divisions.mu.Unlock()
		return
	}
	b = &division{office: term, began: d.o.Now(), keys: map[string]map[string]*holder{}}
	d.divisions.byShard[shard] = b
	d.divisions.mu.Unlock()

	members := append(d.o.Members.Others(), d.o.Node)
	told := make([]holdings, len(members))
	errs := make([]error, len(members))
	var asking sync.WaitGroup
	for i, node := range members {
		asking.Go(func() {
			if node == d.o.Node {
				told[i], errs[i] = d.serveHeld(ctx, inquiry{shard, term})
				return
			}
			told[i], errs[i] = call.Do[inquiry, holdings](ctx, d.o.Members.Call, node, callHeld, inquiry{shard, term})
		})
	}
	asking.Wait()
	d.divisions.mu.Lock()
	defer d.divisions.mu.Unlock()
	settled, now := true, d.o.Now()
	for i, node := range members {
		settled = settled && errs[i] == nil
		for _, r := range told[i].Reports {
			if b.keys[r.Key][node] == nil { // else it has said more since
				b.noteReport(node, r, now)
			}
		}
	}
	b.complete = b.complete || settled
}

// serveHeld tells a new leader what this node holds.
func (d *Node) serveHeld(_ context.Context, q inquiry) (holdings, error) {
	var all holdings
	now, shards := d.o.Now(), d.o.Leaders.Shards()
	for _, p := range d.all() {
		if shard, _ := home(shards, p.key); shard != q.Shard {
			continue
		}
		p.deposed(q.Term)
		if r, tell := p.report(now); tell {
			all.Reports = append(all.Reports, r)
		}
	}
	return all, nil
}
