package site_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/internal/rpc"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/permits"
)

// town simulates nodes that share a limit for one destination while shard leadership moves.
type town struct {
	ctx     context.Context
	nodes   []*node
	running sync.WaitGroup
	rule    limit.Rule
	// messageTime is the duration of a delivery, and latency the longest duration of an RPC.
	messageTime, latency time.Duration
	// onSent, if not nil, is called for each delivery with mu held.
	onSent func(*activequeue.Job)

	mu      sync.Mutex
	leaders []lead // by shard, from 1
	sent    []time.Time
	// open counts the connections, and peak is its maximum.
	open, peak int
}

// lead is a shard's leader, or nil, and its term.
type lead struct {
	node *node
	term uint64
}

// node is one simulated node.
type node struct {
	rpc.Members // nil; only the methods below are called
	rpc.Leaders
	town    *town
	name    string
	permits *permits.Node
	sites   *site.Set
	site    *site.Site
	window  *activequeue.Queue
}

func (w *town) lead(shard uint16) lead {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.leaders[shard]
}

func (w *town) add(name string) {
	n := &node{town: w, name: name}
	n.permits = permits.New(permits.Options{Node: name, Members: n, Leaders: n, Now: time.Now})
	sites := site.New(site.Options{Permit: func(key string, connections int) site.Permit { return n.permits.Permit(key, connections) }})
	sites.SetRules(func(limit.Destination) (site, address *limit.Rule) {
		return &w.rule, nil
	})
	n.sites = sites
	n.site = sites.Site(route.Target{Key: "big", Configured: true, Hosts: []route.Host{{Name: "mx", Addr: netip.MustParseAddr("192.0.2.1")}}}, site.Origin{})
	n.window = activequeue.New(activequeue.Limits{
		Jobs: 4000, Connections: 100, MemoryPressure: func() bool { return false },
	}, time.Now)
	w.nodes = append(w.nodes, n)
}

func (n *node) Others() (others []string) {
	for _, x := range n.town.nodes {
		if x != n {
			others = append(others, x.name)
		}
	}
	return others
}

func (n *node) Holders(uint16) []string { return n.Others() }

func (n *node) Shards() []uint16 { return []uint16{1, 2, 3} }

func (n *node) Term(shard uint16) (uint64, bool) {
	l := n.town.lead(shard)
	return l.term, l.node == n
}

func (n *node) Leader(shard uint16) string {
	if l := n.town.lead(shard); l.node != nil {
		return l.node.name
	}
	return ""
}

func (n *node) Call(ctx context.Context, to, method string, request []byte) ([]byte, error) {
	time.Sleep(rand.N(n.town.latency))
	i := slices.IndexFunc(n.town.nodes, func(x *node) bool { return x.name == to })
	return n.town.nodes[i].permits.Handlers()[method](ctx, n.name, request)
}

// deliver starts workers whenever the limits may allow more.
func (n *node) deliver() {
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	for n.town.ctx.Err() == nil {
		select {
		case <-n.town.ctx.Done():
		case <-n.window.WorkerExited():
		case <-n.permits.Granted():
		case <-tick.C:
		}
		for _, l := range n.window.AcquireWorkers() {
			n.town.running.Go(func() { n.work(l) })
		}
	}
}

// work delivers messages over one connection.
func (n *node) work(l *activequeue.DestinationQueue) {
	var wait time.Duration
	for connected := false; ; {
		j := n.window.Next(l, wait, func() bool { return false })
		if j != nil && !l.Site.AwaitRate(n.town.ctx, 1, 2*time.Second) {
			n.window.Requeue(j)
			j = nil
		}
		if j == nil {
			n.town.connect(connected, -1)
			break
		}
		if l := n.town.lead(j.Leadership.Shard); l.node != n || l.term != j.Leadership.Term {
			j.Queue.Site.ReleaseRate(1) // another node leads the shard now
			n.window.Done(j, time.Time{})
			continue
		}
		n.town.connect(!connected, 1)
		connected = true
		time.Sleep(n.town.messageTime)
		n.town.mu.Lock()
		n.town.sent = append(n.town.sent, time.Now())
		if n.town.onSent != nil {
			n.town.onSent(j)
		}
		n.town.mu.Unlock()
		l.Site.RecordSuccess()
		n.window.Done(j, time.Time{})
		if l.Site.MustYield() {
			n.town.connect(connected, -1)
			break
		}
		wait = l.Site.IdleTimeout(2 * time.Second)
	}
	l.Site.ReleaseSlot()
	n.window.ReleaseWorker(l)
}

func (w *town) connect(changes bool, by int) {
	if !changes {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open += by
	w.peak = max(w.peak, w.open)
}

// move transfers the leadership of a shard, with realistic delays, and fills the new leader's queue.
func (w *town) move(shard uint16, to *node) {
	old := w.lead(shard)
	if old.node == to {
		return
	}
	set := func(l lead) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.leaders[shard] = l
	}
	set(lead{nil, old.term})
	if old.node != nil {
		old.node.window.RemoveLeadership(activequeue.Leadership{Shard: shard, Term: old.term})
	}
	time.Sleep(100 * time.Millisecond)
	set(lead{to, old.term + 1})
	time.Sleep(100 * time.Millisecond)
	o := activequeue.Leadership{Shard: shard, Term: old.term + 1}
	to.window.AddLeadership(o)
	for i := range 300 {
		k := activequeue.Key{Leadership: o, ID: mail.MessageID(fmt.Sprint(i))}
		to.window.Admit(k)
		j := &activequeue.Job{Key: k, Recipients: []uint32{0}}
		if to.window.Add(j, to.site) {
			w.running.Go(func() { to.work(j.Queue) })
		}
		to.window.MarkRouted(k)
	}
}

// With a move every three seconds, the nodes must still use 95% of the rate.
func TestSharedLimitsHoldAndAreUsedWhileLeadersMove(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		w := &town{
			ctx: ctx, leaders: make([]lead, 4), rule: limit.Rule{Connections: 10, MessagesPerMinute: 100},
			messageTime: 4 * time.Second, latency: 10 * time.Millisecond,
		}
		for i := range 3 {
			w.add(fmt.Sprint("n", i+1))
		}
		for i, n := range w.nodes {
			w.running.Go(func() { n.permits.Run(ctx) })
			w.running.Go(n.deliver)
			w.move(uint16(i+1), n)
		}
		time.Sleep(time.Minute)
		start, minutes := time.Now(), 40
		for time.Since(start) < time.Duration(minutes)*time.Minute {
			time.Sleep(3 * time.Second)
			w.move(uint16(1+rand.IntN(3)), w.nodes[rand.IntN(3)])
		}
		cancel()
		for _, n := range w.nodes {
			n.window.Close()
		}
		w.running.Wait()

		slices.SortFunc(w.sent, time.Time.Compare)
		maximum, used := 0, 0
		for from, at := range w.sent {
			to, _ := slices.BinarySearchFunc(w.sent, at.Add(time.Minute), time.Time.Compare)
			maximum = max(maximum, to-from)
			if at.After(start) {
				used++
			}
		}
		mean := float64(used) / time.Since(start).Minutes()
		t.Logf("%.1f messages in the mean minute, %d in the fullest, %d connections at most", mean, maximum, w.peak)
		if mean < 95 || maximum > 105 || w.peak > 10 {
			t.Errorf("got a mean of %.1f and a peak of %d messages per minute over %d connections, want at least 95, at most 105 and at most 10", mean, maximum, w.peak)
		}
	})
}
