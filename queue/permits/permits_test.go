package permits

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"quorumta/internal/rpc"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// testCluster is a set of nodes in virtual time, with one shard whose leader can be moved.
type testCluster struct {
	t     *testing.T
	names []string
	nodes map[string]*Node
	ctx   context.Context

	running sync.WaitGroup

	mu     sync.Mutex
	leader string
	term   uint64
	cut    map[string]bool // partitioned nodes
}

func inCluster(t *testing.T, n int, f func(*testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		w := &testCluster{t: t, nodes: map[string]*Node{}, ctx: ctx, cut: map[string]bool{}}
		for i := range n {
			w.names = append(w.names, fmt.Sprintf("n%d", i+1))
		}
		defer w.running.Wait()
		defer cancel()
		w.lead("n1")
		for _, name := range w.names {
			w.nodes[name] = New(w.options(name))
		}
		for _, d := range w.nodes {
			w.running.Go(func() { d.Run(ctx) })
		}
		f(w)
	})
}

func (w *testCluster) options(name string) Options {
	n := nodeView{town: w, name: name}
	return Options{Node: name, Members: n, Leaders: n, Now: time.Now, LacksQuorum: n.isCut}
}

// nodeView is the cluster as one node sees it.
type nodeView struct {
	rpc.Members // nil: only the methods below are called
	rpc.Leaders
	town *testCluster
	name string
}

func (s nodeView) Others() []string {
	return slices.DeleteFunc(slices.Clone(s.town.names), func(n string) bool { return n == s.name })
}

func (s nodeView) Holders(uint16) []string { return s.Others() }

func (s nodeView) isCut() bool {
	s.town.mu.Lock()
	defer s.town.mu.Unlock()
	return s.town.cut[s.name]
}

func (s nodeView) Shards() []uint16 { return []uint16{1} }

func (s nodeView) Term(uint16) (uint64, bool) {
	s.town.mu.Lock()
	defer s.town.mu.Unlock()
	return s.town.term, s.town.leader == s.name
}

func (s nodeView) Leader(uint16) string {
	s.town.mu.Lock()
	defer s.town.mu.Unlock()
	return s.town.leader
}

func (s nodeView) Call(ctx context.Context, node, method string, request []byte) ([]byte, error) {
	time.Sleep(time.Duration(rand.IntN(30)) * time.Millisecond)
	s.town.mu.Lock()
	gone := s.town.cut[s.name] || s.town.cut[node]
	s.town.mu.Unlock()
	if gone {
		return nil, errors.New("no way")
	}
	b, err := s.town.nodes[node].Handlers()[method](ctx, s.name, request)
	time.Sleep(time.Duration(rand.IntN(30)) * time.Millisecond)
	return b, err
}

func (w *testCluster) lead(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.leader = name
	w.term++
}

// users simulates nodes that open as many connections as they may, each for a random time.
type users struct {
	w       *testCluster
	mu      sync.Mutex
	active  map[string]int
	peak    int
	seconds float64 // connection-seconds
	by      map[string]float64
}

// used returns a node's connection-seconds.
func (u *users) used(name string) float64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.by[name]
}

// all returns the peak number of connections of all nodes, and their connection-seconds.
func (u *users) all() (peak int, seconds float64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.peak, u.seconds
}

func (u *users) use(name, key string, limit, wanted int, hold time.Duration) {
	p := u.w.nodes[name].Permit(key, limit)
	for u.w.ctx.Err() == nil {
		u.mu.Lock()
		if u.active[name] < wanted && p.MayOpenConnection(u.active[name], wanted) {
			u.active[name]++
			total := 0
			for _, n := range u.active {
				total += n
			}
			u.peak = max(u.peak, total)
			duration := time.Duration(1 + rand.Int64N(int64(2*hold)))
			time.AfterFunc(duration, func() {
				u.mu.Lock()
				defer u.mu.Unlock()
				u.seconds += duration.Seconds()
				u.by[name] += duration.Seconds()
				u.active[name]--
				p.ConnectionClosed(u.active[name], false)
			})
		}
		u.mu.Unlock()
		time.Sleep(20 * time.Millisecond)
	}
}

// However often leadership moves, the nodes never exceed the limit and stay close to it.
func TestALimitHoldsWhileItsLeaderMoves(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		u := &users{w: w, active: map[string]int{}, by: map[string]float64{}}
		for _, name := range w.names {
			w.running.Go(func() { u.use(name, "site", 10, 20, time.Second) })
		}
		for i := range 60 {
			time.Sleep(2 * time.Second)
			w.lead(w.names[i%3])
		}
		if peak, seconds := u.all(); peak > 10 || seconds/120 < 9 {
			t.Errorf("peak %d connections, mean %.1f, want a peak of at most 10 and a mean of at least 9", peak, seconds/120)
		}
	})
}

// Connections that one node does not want go to the others.
func TestUnwantedConnectionsGoToOtherNodes(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		u := &users{w: w, active: map[string]int{}, by: map[string]float64{}}
		w.running.Go(func() { u.use("n1", "site", 10, 1, time.Second) })
		w.running.Go(func() { u.use("n2", "site", 10, 20, time.Second) })
		before := u.used("n2")
		time.Sleep(20 * time.Second)
		if mean := (u.used("n2") - before) / 20; mean < 6.5 {
			t.Errorf("n2 had %.1f connections on average, want at least 6.5", mean)
		}
		w.running.Go(func() { u.use("n3", "site", 10, 20, time.Second) })
		time.Sleep(5 * time.Second)
		before = u.used("n3")
		time.Sleep(20 * time.Second)
		if mean := (u.used("n3") - before) / 20; mean < 3 || mean > 6 {
			t.Errorf("n3 had %.1f connections on average, want 3 to 6", mean)
		}
		if peak, _ := u.all(); peak > 10 {
			t.Errorf("peak %d connections, want at most 10", peak)
		}
	})
}

// A node with nothing left to send gives up its connections, whatever it wanted before.
func TestDemandExpires(t *testing.T) {
	inCluster(t, 2, func(w *testCluster) {
		one, two := w.nodes["n1"].Permit("site", 10), w.nodes["n2"].Permit("site", 10)
		started, others := 0, 0
		for range 100 { // both want all connections
			if one.MayOpenConnection(others, 10) {
				others++
			}
			if two.MayOpenConnection(started, 10) {
				started++
			}
			time.Sleep(50 * time.Millisecond)
		}
		if started+others != 10 {
			t.Fatalf("the nodes got %d and %d connections, want 10 in total", started, others)
		}
		one.ConnectionClosed(0, false)
		for range 40 {
			if two.MayOpenConnection(started, 10) {
				started++
			}
			time.Sleep(50 * time.Millisecond)
		}
		if started != 10 {
			t.Errorf("n2 has %d connections two seconds after n1 went idle, want 10", started)
		}
	})
}

// A node that is short of CPU time still finds its grant when it comes back late.
func TestSlowNodesGetTheirShare(t *testing.T) {
	inCluster(t, 2, func(w *testCluster) {
		for _, pause := range []time.Duration{300 * time.Millisecond, 900 * time.Millisecond, 1700 * time.Millisecond, 3 * time.Second} {
			connections, shares, checks := 0, 0, 20
			for range checks {
				for i, name := range w.names {
					p := w.nodes[name].Permit("site "+pause.String(), 10)
					if share, _ := p.RateShare(); share > 0.4 && i == 0 {
						shares++
					}
					if p.MayOpenConnection(0, 10) && i == 0 {
						connections++
					}
					p.ConnectionClosed(0, false)
				}
				time.Sleep(pause)
			}
			if connections < checks/3 || shares < checks/3 {
				t.Errorf("calling every %v got a connection %d of %d times and a rate share %d times, want at least a third each", pause, connections, checks, shares)
			}
		}
	})
}

// shares returns the current rate shares of the given nodes and their sum.
func (w *testCluster) shares(key string, users ...string) (each []float64, total float64) {
	for _, name := range users {
		s, _ := w.nodes[name].Permit(key, 0).RateShare()
		each = append(each, s)
		total += s
	}
	return each, total
}

// Rate shares never add up to more than 1, and add up to 1 while they are in use.
func TestRatesAreDivided(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		users := []string{"n1"}
		whole := 0
		for i := range 600 {
			time.Sleep(100 * time.Millisecond)
			switch i {
			case 200:
				users = append(users, "n2")
			case 400:
				users = append(users, "n3")
			}
			if i%25 == 0 {
				w.lead(w.names[i/25%3])
			}
			each, total := w.shares("site", users...)
			if total > 1.0001 {
				t.Fatalf("step %d: shares = %v, want a sum of at most 1", i, each)
			}
			if total > 0.999 {
				whole++
			}
		}
		if whole < 550 {
			t.Errorf("the shares added up to 1 in %d of 600 steps, want at least 550", whole)
		}
	})
}

// An unused rate share moves to other nodes promptly, even while leadership moves.
func TestRatesFollowTheirUse(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		used, steps := 0.0, 0
		users := w.names
		for i := range 3000 {
			time.Sleep(100 * time.Millisecond)
			if i%30 == 0 {
				w.lead(w.names[rand.IntN(3)])
				users = []string{w.names[rand.IntN(3)]}
				for _, name := range w.names {
					if name != users[0] && rand.IntN(2) == 0 {
						users = append(users, name)
					}
				}
			}
			_, total := w.shares("site", users...)
			used += total
			for _, name := range w.names {
				if !slices.Contains(users, name) {
					g, _ := w.nodes[name].Permit("site", 0).CurrentGrant()
					total += g.Share
				}
			}
			if total > 1.0001 {
				t.Fatalf("step %d: the shares held add up to %v, want at most 1", i, total)
			}
			steps++
		}
		if mean := used / float64(steps); mean < 0.88 {
			t.Errorf("%.2f of the rate was usable on average, want at least 0.88", mean)
		}
	})
}

// A node gets a connection together with its first rate share.
func TestRatesComeWithAConnection(t *testing.T) {
	inCluster(t, 2, func(w *testCluster) {
		p := w.nodes["n1"].Permit("site", 10)
		for share := 0.0; share == 0; share, _ = p.RateShare() {
			time.Sleep(10 * time.Millisecond)
		}
		if !p.MayOpenConnection(0, 10) {
			t.Error("Connection() = false for a node with a rate share, want true")
		}
	})
}

// A node that returns to a destination after a long pause has no share until the leader grants one.
func TestIdlePermitWaitsForNewGrant(t *testing.T) {
	inCluster(t, 2, func(w *testCluster) {
		w.shares("site", "n2")
		for range 300 {
			w.shares("site", "n1")
			time.Sleep(100 * time.Millisecond)
		}
		if each, total := w.shares("site", "n1", "n2"); total > 1.0001 {
			t.Errorf("shares = %v, want a sum of at most 1", each)
		}
	})
}

// A node that reports having nothing more to send releases its grant immediately, and the others are notified.
func TestFinishedNodeReleasesItsGrant(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		one, two := w.nodes["n1"].Permit("site", 10), w.nodes["n2"].Permit("site", 10)
		started, others := 0, 0
		check := func() (share float64) {
			share, _ = two.RateShare()
			if two.MayOpenConnection(started, 10) {
				started++
			}
			return share
		}
		for range 100 {
			one.RateShare()
			if one.MayOpenConnection(others, 10) {
				others++
			}
			check()
			time.Sleep(50 * time.Millisecond)
		}
		for range len(w.nodes["n2"].Granted()) {
			<-w.nodes["n2"].Granted()
		}
		one.ConnectionClosed(0, true)
		start := time.Now()
		for share := 0.0; share < 1 || started < 10; share = check() {
			select {
			case <-w.nodes["n2"].Granted():
			case <-time.After(2 * time.Second):
				t.Fatalf("Granted() was not signaled; n2 has %d connections and a share of %.2f, want 10 and 1", started, share)
			}
			for two.MayOpenConnection(started, 10) {
				started++
			}
		}
		if elapsed := time.Since(start); elapsed > 400*time.Millisecond {
			t.Errorf("the handover took %v, want at most 400ms", elapsed)
		}
	})
}

// Nodes that cannot reach a leader split the whole limit equally, once the earlier leases have expired.
func TestNodesSplitLimitEquallyWithoutLeader(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		for range 20 {
			w.shares("site", "n1")
			time.Sleep(100 * time.Millisecond)
		}
		w.lead("")
		start := time.Now()
		for time.Since(start) < 3*leaseDuration {
			each, total := w.shares("site", w.names...)
			if total > 1.0001 {
				t.Fatalf("after %v: shares = %v, want a sum of at most 1", time.Since(start), each)
			}
			time.Sleep(100 * time.Millisecond)
		}
		all := 0
		for _, name := range w.names {
			g, _ := w.nodes[name].Permit("site", 10).CurrentGrant()
			all += g.Connections
			if g.Connections < 3 || g.Share < 0.3 {
				t.Errorf("%s holds %+v, want about a third", name, g)
			}
		}
		if all != 10 {
			t.Errorf("the nodes hold %d connections in total, want 10", all)
		}
	})
}

// A limit below the number of members holds while only its owner shard lacks a leader.
func TestOnlyNodesWithoutQuorumExceedASmallLimit(t *testing.T) {
	inCluster(t, 5, func(w *testCluster) {
		connections := func() (total int) {
			for range 12 {
				time.Sleep(time.Second)
				total = 0
				for _, nd := range w.nodes {
					p := nd.Permit("site", 2)
					for active := 0; p.MayOpenConnection(active, 2); active++ {
						total++
					}
				}
			}
			return total
		}
		w.lead("")
		if got := connections(); got != 2 {
			t.Errorf("nodes with a quorum have %d connections, want 2", got)
		}
		w.mu.Lock()
		for _, name := range w.names {
			w.cut[name] = true
		}
		w.mu.Unlock()
		if got := connections(); got != 5 {
			t.Errorf("five nodes without a quorum have %d connections, want one each", got)
		}
	})
}

func TestLedgerKeepsOnlyKeysInUse(t *testing.T) {
	inCluster(t, 2, func(w *testCluster) {
		leader := w.nodes["n1"]
		keysAfter := func(seconds int) int {
			for range seconds {
				w.shares("busy", "n2")
				time.Sleep(time.Second)
			}
			leader.mu.Lock()
			defer leader.mu.Unlock()
			return len(leader.byShard[1].keys)
		}
		w.shares("used once", "n2")
		if before, after := keysAfter(2), keysAfter(30); before != 2 || after != 1 {
			t.Errorf("the ledger has %d and then %d keys, want 2 and 1", before, after)
		}
		w.lead("n2")
		if got := keysAfter(30); got != 0 {
			t.Errorf("a former leader has %d keys", got)
		}
	})
}

// A leader that cannot reach every member only renews grants, until any lease of the unresponsive member has
// expired.
func TestNewLeaderWaitsForUnresponsiveHolder(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		for range 20 {
			w.shares("site", "n1")
			time.Sleep(100 * time.Millisecond)
		}
		w.mu.Lock()
		w.cut["n1"] = true
		w.mu.Unlock()
		w.lead("n2")
		start := time.Now()
		var waited time.Duration
		for waited == 0 {
			_, total := w.shares("site", "n2", "n3")
			held, until := w.nodes["n1"].Permit("site", 0).CurrentGrant()
			if time.Now().Before(until) {
				total += held.Share
			}
			if total > 1.0001 {
				t.Fatalf("after %v: the shares in use add up to %v, want at most 1", time.Since(start), total)
			}
			if share, _ := w.nodes["n2"].Permit("site", 0).RateShare(); share > 0.4 {
				waited = time.Since(start)
			}
			time.Sleep(50 * time.Millisecond)
		}
		if waited < leaseDuration/2 || waited > 2*leaseDuration {
			t.Errorf("the other nodes waited for %v, want about one lease duration", waited)
		}
	})
}
