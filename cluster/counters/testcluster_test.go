package counters

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/cluster/wire"
)

// testCluster simulates nodes in virtual time. They can die, restart and be partitioned.
type testCluster struct {
	t       *testing.T
	names   []string
	running sync.WaitGroup

	mu    sync.Mutex
	nodes map[string]*testNode
	cut   map[string]bool // partitioned from all others
	slow  map[string]bool // respond too late
	off   map[string]time.Duration
	calls int
	runs  uint64
}

// testNode is one run of a node.
type testNode struct {
	*Counters
	boot uint64
	end  context.CancelFunc
}

func inCluster(t *testing.T, n int, f func(*testing.T, *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		w := &testCluster{t: t, nodes: map[string]*testNode{}, cut: map[string]bool{}, slow: map[string]bool{}, off: map[string]time.Duration{}}
		for i := range n {
			w.names = append(w.names, fmt.Sprintf("n%d", i+1))
		}
		defer w.running.Wait()
		defer func() {
			for _, name := range w.names {
				w.kill(name)
			}
		}()
		for _, name := range w.names {
			w.start(name)
		}
		time.Sleep(time.Second)
		f(t, w)
	})
}

func (w *testCluster) start(name string) {
	ctx, end := context.WithCancel(w.t.Context())
	w.mu.Lock()
	w.runs++
	r := &testNode{boot: w.runs, end: end}
	w.mu.Unlock()
	c, err := New(Options{
		Node: name, Boot: r.boot, Log: slog.New(slog.NewTextHandler(io.Discard, nil)),
		Members: func() []Member { return w.membersSeenBy(name, r.boot) },
		Call: func(ctx context.Context, node, method string, request []byte) ([]byte, error) {
			return w.call(ctx, name, node, method, request)
		},
		Now: func() time.Time { return w.time(name) },
	})
	if err != nil {
		w.t.Error(err)
		return
	}
	r.Counters = c
	w.mu.Lock()
	w.nodes[name] = r
	w.mu.Unlock()
	w.running.Go(func() { _ = c.Run(ctx) })
}

// kill stops a node without letting it report its local counts.
func (w *testCluster) kill(name string) {
	w.mu.Lock()
	r := w.nodes[name]
	delete(w.nodes, name)
	w.mu.Unlock()
	if r != nil {
		r.end()
	}
}

func (w *testCluster) membersSeenBy(by string, boot uint64) (all []Member) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range w.names {
		r := w.nodes[name]
		m := Member{Name: name, Alive: r != nil && !w.cut[name] && !w.cut[by]}
		if r != nil {
			m.Boot = r.boot
		}
		if name == by {
			m = Member{Name: name, Boot: boot, Alive: true}
		}
		all = append(all, m)
	}
	return all
}

func (w *testCluster) call(ctx context.Context, from, node, method string, request []byte) ([]byte, error) {
	time.Sleep(time.Duration(rand.IntN(3000)) * time.Microsecond)
	w.mu.Lock()
	w.calls++
	r, unreachable, slow := w.nodes[node], w.cut[from] || w.cut[node] || w.nodes[from] == nil, w.slow[node]
	w.mu.Unlock()
	if r == nil || unreachable {
		return nil, wire.ErrUnreachable
	}
	b, err := r.Handlers()[method](ctx, from, request)
	if slow {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return b, err
}

func (w *testCluster) node(name string) *testNode {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nodes[name]
}

func (w *testCluster) set(flags map[string]bool, name string, yes bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	flags[name] = yes
}

// load makes concurrent clients on all nodes count with random pauses, and returns how many counts were within
// the limit.
func (w *testCluster) load(k Key, clients, times int, pause time.Duration, per time.Duration, limit int64) int {
	var mu sync.Mutex
	var sending sync.WaitGroup
	accepted := 0
	for i := range clients {
		sending.Go(func() {
			for range times {
				time.Sleep(time.Duration(rand.Int64N(int64(2 * pause))))
				n := w.node(w.names[i%len(w.names)])
				if n == nil {
					n = w.node(w.names[(i+1)%len(w.names)])
				}
				x, err := n.Add(w.t.Context(), k, 1, per, limit)
				if err == nil && !x.Exceeded {
					mu.Lock()
					accepted++
					mu.Unlock()
				}
			}
		})
	}
	sending.Wait()
	return accepted
}

// skewClock offsets a node's clock.
func (w *testCluster) skewClock(name string, by time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.off[name] = by
}

func (w *testCluster) time(name string) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Now().Add(w.off[name])
}

func (w *testCluster) callCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.calls
}
