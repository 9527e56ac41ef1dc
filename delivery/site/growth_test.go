package site

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/uplink"
)

// These constants describe the model of the network.
const (
	modelStep    = 10 * time.Millisecond
	modelRTT     = 20 * time.Millisecond
	modelSegment = 1400
	modelWindow  = 128 << 10
)

// burst is a model of nodes that send a backlog over one line.
type burst struct {
	// mbits is the speed of the line, and queue the longest delay in its router.
	mbits float64
	queue time.Duration
	// Each node has the messages for each of the destinations. Several destinations are MX hosts, and one is a smarthost.
	nodes, destinations, messages int
	sizeBytes                     int64
	// scan returns how long the hop takes for a message that arrives as one of so many. If nil, it replies at once.
	scan func(concurrent int) time.Duration
	// earlier is the number of messages that have raised the connection limit before.
	earlier int
	// randomLoss is the share of segments that the line loses at any load.
	randomLoss float64
}

const warm = 100

// modelQueue is one node's mail for one destination.
type modelQueue struct {
	*Site
	addr    netip.Addr
	waiting int
	// unguarded grants every connection that the limit allows.
	unguarded bool
}

// modelConn is a connection of the model, and implements uplink.Socket.
type modelConn struct {
	queue *modelQueue
	flow  *uplink.Flow
	// The current message has unsent bytes left, after which the reply comes in replyIn.
	unsent   float64
	replyIn  time.Duration
	done     func(delivered bool)
	mu       sync.Mutex
	sample   uplink.Sample
	acked    float64
	repeated float64
}

func (c *modelConn) Sample() (uplink.Sample, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sample, true
}

func (c *modelConn) Probe(time.Duration) {}

func (c *modelConn) Abort() { panic("a transfer that makes progress was aborted") }

// transfer gives the connection its share of the line for one step.
func (c *modelConn) transfer(share, loss float64, rtt time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	share = min(share, c.unsent)
	c.unsent -= share
	c.acked += share
	c.repeated += share * loss / (1 - loss)
	c.sample = uplink.Sample{
		AckedBytes: uint64(c.acked/modelSegment) * modelSegment,
		Segments:   uint32((c.acked + c.repeated) / modelSegment), LostSegments: uint32(c.repeated / modelSegment),
		Sending: c.unsent > 0, RTT: rtt, MinRTT: modelRTT,
	}
}

// share returns the bytes per step, the loss and the round trip time of each of so many senders. Once the router's queue
// is full, the loss is the one at which TCP settles on the window that fits.
func (b *burst) share(senders int) (bytes, loss float64, rtt time.Duration) {
	n := float64(max(senders, 1))
	rate := b.mbits * 1e6 / 8
	wanted := float64(min(b.sizeBytes, modelWindow))
	if b.randomLoss > 0 {
		wanted = min(wanted, modelSegment*math.Sqrt(1.5/b.randomLoss))
	}
	fits := rate * (modelRTT + b.queue).Seconds() / n
	window := min(wanted, fits)
	if wanted > fits {
		segments := fits / modelSegment
		loss = min(0.4, 1.5/(segments*segments))
	}
	rtt = max(modelRTT, time.Duration(n*window/rate*float64(time.Second)))
	return window * modelStep.Seconds() / rtt.Seconds(), max(loss, b.randomLoss), rtt
}

// newQueues returns the queues of all nodes.
func (b *burst) newQueues() (queues []*modelQueue) {
	for range b.nodes {
		set := New(Options{})
		for i := range b.destinations {
			addr := netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})
			s := set.Site(route.Target{Key: fmt.Sprint(i), Configured: b.destinations == 1, Hosts: []route.Host{{Name: "mx", Addr: addr}}}, Origin{})
			for range b.earlier {
				s.RecordSuccess()
			}
			queues = append(queues, &modelQueue{Site: s, addr: addr, waiting: b.messages})
		}
	}
	return queues
}

// begin starts the connection's next message.
func (b *burst) begin(c *modelConn, concurrent int) {
	c.queue.waiting--
	c.unsent = float64(b.sizeBytes)
	c.replyIn = 2 * modelRTT
	if b.scan != nil {
		c.replyIn += b.scan(concurrent)
	}
	c.done = c.queue.WatchTransaction()
}

// admits reports whether the queue gets another connection.
func (b *burst) admits(q *modelQueue) bool {
	if q.unguarded {
		return q.AcquireSlot()
	}
	return q.Admit(Backlog{Jobs: q.waiting, SizeBytes: b.sizeBytes}) == Admitted
}

// burstResult is the duration of a burst, and its connections: on average, and in total.
type burstResult struct {
	took           time.Duration
	average, total int
}

// run delivers the burst in virtual time. Each queue asks for a connection every 20 ms.
func (b burst) run(t *testing.T, unguarded bool) (r burstResult) {
	synctest.Test(t, func(*testing.T) {
		queues := b.newQueues()
		for _, q := range queues {
			q.unguarded = unguarded
		}
		var conns []*modelConn
		steps, sum := 0, 0
		for ; steps == 0 || len(conns) > 0 || slices.ContainsFunc(queues, func(q *modelQueue) bool { return q.waiting > 0 }); steps++ {
			for _, q := range queues {
				if steps%2 == 0 && q.waiting > 0 && b.admits(q) {
					c := &modelConn{queue: q}
					c.flow = q.path.Watch(c, q.addr, 30*time.Second)
					conns = append(conns, c)
					b.begin(c, len(conns))
					r.total++
				}
			}
			sum += len(conns)
			time.Sleep(modelStep)
			synctest.Wait()
			conns = b.advance(conns)
		}
		r.took = time.Duration(steps) * modelStep
		r.average = sum / steps
	})
	return r
}

// advance moves the connections one step, and returns those that remain open.
func (b *burst) advance(conns []*modelConn) []*modelConn {
	senders := 0
	for _, c := range conns {
		if c.unsent > 0 {
			senders++
		}
	}
	bytes, loss, rtt := b.share(senders)
	return slices.DeleteFunc(conns, func(c *modelConn) bool {
		if c.unsent > 0 {
			c.transfer(bytes, loss, rtt)
			return false
		}
		c.replyIn -= modelStep
		if c.replyIn > 0 {
			return false
		}
		c.done(true)
		c.queue.RecordSuccess()
		if c.queue.waiting > 0 && (c.queue.unguarded || !c.queue.MustYield()) {
			b.begin(c, len(conns))
			return false
		}
		c.flow.Close()
		c.queue.ReleaseSlot()
		return true
	})
}

func TestConnectionsGrowOnlyWithThroughput(t *testing.T) {
	const ms = time.Millisecond
	fixed := func(d time.Duration) func(int) time.Duration { return func(int) time.Duration { return d } }
	random := rand.New(rand.NewPCG(1, 2))
	varying := func(int) time.Duration { return time.Duration(random.ExpFloat64() * float64(time.Second)) }
	serial := func(concurrent int) time.Duration { return time.Duration(concurrent) * 50 * ms }
	for name, c := range map[string]struct {
		burst
		// These limit the connections on average, and in total.
		average, total int
	}{
		"slow line":           {burst{2, 100 * ms, 1, 1, 100, 250e3, nil, warm, 0}, 6, 15},
		"very slow line":      {burst{0.5, 100 * ms, 1, 1, 60, 100e3, nil, warm, 0}, 12, 25},
		"short queue":         {burst{10, 20 * ms, 1, 1, 400, 250e3, nil, warm, 0}, 12, 20},
		"long queue":          {burst{4, 2000 * ms, 1, 1, 60, 1e6, nil, warm, 0}, 8, 15},
		"small messages":      {burst{2, 100 * ms, 1, 1, 2000, 10e3, nil, warm, 0}, 15, 45},
		"huge messages":       {burst{10, 100 * ms, 1, 1, 20, 20e6, nil, warm, 0}, 12, 20},
		"three nodes":         {burst{2, 100 * ms, 3, 1, 40, 250e3, nil, warm, 0}, 15, 40},
		"many domains":        {burst{2, 100 * ms, 1, 100, 1, 250e3, nil, warm, 0}, 10, 100},
		"domains with queues": {burst{2, 100 * ms, 1, 20, 6, 250e3, nil, warm, 0}, 12, 90},
		"saturated hop":       {burst{1000, 10 * ms, 1, 1, 600, 10e3, serial, 0, 0}, 25, 40},
		"quick scan":          {burst{1000, 10 * ms, 1, 1, 2000, 10e3, fixed(200 * ms), warm, 0}, 60, 60},
		"first scan":          {burst{1000, 10 * ms, 1, 1, 2000, 10e3, fixed(200 * ms), 0, 0}, 60, 60},
		"long scan":           {burst{1000, 10 * ms, 1, 1, 600, 10e3, fixed(15 * time.Second), warm, 0}, 60, 60},
		"varying scan":        {burst{1000, 10 * ms, 1, 1, 6000, 10e3, varying, warm, 0}, 60, 60},
		"scan of large mail":  {burst{1000, 10 * ms, 1, 1, 1000, 1e6, fixed(2 * time.Second), warm, 0}, 60, 60},
		"scan on a slow line": {burst{2, 100 * ms, 1, 1, 1000, 10e3, fixed(5 * time.Second), warm, 0}, 60, 90},
		"fast line":           {burst{1000, 10 * ms, 1, 100, 10, 1e6, nil, warm, 0}, 1000, 1000},
	} {
		t.Run(name, func(t *testing.T) {
			got := c.run(t, false)
			unguarded := c.run(t, true)
			t.Logf("%s, %d connections on average, %d in total; unguarded: %s, %d, %d",
				got.took, got.average, got.total, unguarded.took, unguarded.average, unguarded.total)
			if got.average > c.average || got.total > c.total {
				t.Errorf("%d connections on average and %d in total, want at most %d and %d", got.average, got.total, c.average, c.total)
			}
			if got.took > unguarded.took*105/100 {
				t.Errorf("the burst took %v, but %v with every connection that the limit allows", got.took, unguarded.took)
			}
		})
	}
}

func TestRandomLossDoesNotLimitConnections(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		burst
		// average limits the connections.
		average int
	}{
		"7%":           {burst{1000, 10 * ms, 1, 1, 6000, 250e3, nil, warm, 0.07}, 60},
		"15%":          {burst{1000, 10 * ms, 1, 1, 4000, 250e3, nil, warm, 0.15}, 60},
		"25%":          {burst{1000, 10 * ms, 1, 1, 4000, 250e3, nil, warm, 0.25}, 60},
		"slow line":    {burst{30, 20 * ms, 1, 1, 1500, 250e3, nil, warm, 0.07}, 30},
		"many domains": {burst{100, 20 * ms, 1, 20, 300, 250e3, nil, warm, 0.15}, 150},
	} {
		t.Run(name, func(t *testing.T) {
			got := c.run(t, false)
			unguarded := c.run(t, true)
			t.Logf("%s, %d connections on average; unguarded: %s, %d", got.took, got.average, unguarded.took, unguarded.average)
			if got.average > c.average {
				t.Errorf("%d connections on average, want at most %d", got.average, c.average)
			}
			// The trials take a few periods to reach the limit, and a pause if one fails by chance. Without them, a burst
			// takes several times as long.
			if got.took > unguarded.took+time.Minute {
				t.Errorf("the burst took %v, but %v with every connection that the limit allows", got.took, unguarded.took)
			}
		})
	}
}

func TestBriefPeakAddsNoConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := (&burst{nodes: 1, destinations: 1, earlier: warm}).newQueues()[0]
		done := s.WatchTransaction()
		time.Sleep(40 * time.Millisecond)
		done(true)
		for _, c := range []struct{ waiting, want int }{{10, 20}, {500, 60}} {
			for s.Admit(Backlog{Jobs: c.waiting}) == Admitted {
			}
			if got := s.Status().Connections; got != c.want {
				t.Errorf("%d connections for %d jobs, want %d", got, c.waiting, c.want)
			}
		}
	})
}

func TestHopThatBecomesSlowGetsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := (&burst{nodes: 1, destinations: 1, earlier: warm}).newQueues()[0]
		done := s.WatchTransaction()
		time.Sleep(time.Millisecond)
		done(true)
		for s.Admit(Backlog{Jobs: 10}) == Admitted {
			defer s.WatchTransaction()(false)
		}
		time.Sleep(time.Second / 4)
		if s.Admit(Backlog{Jobs: 10}) != Admitted {
			t.Error("mail waits for connections on which the hop is silent")
		}
	})
}

func TestSmallMessageOvertakesLongTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := burst{mbits: 2, queue: time.Second / 2, nodes: 1, destinations: 1, messages: 10, sizeBytes: 20e6}
		q := b.newQueues()[0]
		var conns []*modelConn
		for b.admits(q) {
			c := &modelConn{queue: q}
			defer q.path.Watch(c, q.addr, time.Minute).Close()
			conns = append(conns, c)
			b.begin(c, 0)
		}
		for range 2 * stalledAfter / modelStep {
			time.Sleep(modelStep)
			b.advance(conns)
		}
		small := Backlog{Jobs: 6, SizeBytes: 2000}
		if b.admits(q) || q.Admit(small) != Admitted || q.Admit(small) != Denied {
			t.Error("want one more connection for small messages, and none for large ones")
		}
		if !q.IsCongested() || !q.MustYield() {
			t.Error("the extra connection stays open on the full path")
		}
	})
}
