package alert

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	dto "github.com/prometheus/client_model/go"

	"quorumta/admin/api"
	"quorumta/internal/rpc"
)

// testCluster runs watchers in virtual time, on facts that the test sets.
type testCluster struct {
	t     *testing.T
	dir   string
	names []string

	mu            sync.Mutex // guards all below; the test holds it except while it waits
	running       map[string]*testNode
	crashed       map[string]bool
	backlog       []api.DomainBacklog
	deadLetters   []DeadLetter
	expected      map[string]time.Duration
	suspendedHops []string
	unseenVoters  []string
}

// testNode is one process of a node.
type testNode struct {
	*Watcher
	stop     func()
	page     string
	sites    []api.Site
	oldMail  []OldMail
	shortage Shortage
}

// inCluster runs f in a cluster of the named nodes that has settled.
func inCluster(t *testing.T, names string, f func(*testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t, dir: t.TempDir(), names: strings.Fields(names), running: map[string]*testNode{}, crashed: map[string]bool{}}
		c.mu.Lock()
		defer func() {
			for name := range c.running {
				c.stop(name)
			}
		}()
		for _, name := range c.names {
			c.start(name)
		}
		c.stays(time.Minute, "")
		f(c)
	})
}

// locked returns the result of f, which reads the cluster's facts.
func locked[T any](c *testCluster, f func() T) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return f()
}

// start starts a process that knows only what its file holds.
func (c *testCluster) start(name string) {
	n := &testNode{}
	n.Watcher = New(Options{
		Node: name, Log: slog.New(slog.DiscardHandler), File: filepath.Join(c.dir, name),
		Gather:  func() ([]*dto.MetricFamily, error) { return parseMetrics(locked(c, func() string { return n.page })) },
		Cluster: func() Cluster { return locked(c, func() Cluster { return c.viewFrom(name) }) },
		Sites:   func([]string, int) []api.Site { return locked(c, func() []api.Site { return slices.Clone(n.sites) }) },
		Expected: func() map[string]time.Duration {
			return locked(c, func() map[string]time.Duration { return c.expected })
		},
		Backlog: func(context.Context) (*api.Backlog, error) {
			return locked(c, func() *api.Backlog { return &api.Backlog{Domains: c.backlog} }), nil
		},
		DeadLetters: func(context.Context) ([]DeadLetter, error) {
			return locked(c, func() []DeadLetter { return c.deadLetters }), nil
		},
		SuspendedHops: func() []string { return locked(c, func() []string { return c.suspendedHops }) },
		OldMail:       func(context.Context) []OldMail { return locked(c, func() []OldMail { return n.oldMail }) },
		Shortage:      func() Shortage { return locked(c, func() Shortage { return n.shortage }) },
		Fetch: func(ctx context.Context, node string, q ReportRequest) (Report, error) {
			return rpc.Method[ReportRequest, Report]("report").Call(ctx, c.send, node, q)
		},
	})
	ctx, cancel := context.WithCancel(c.t.Context())
	var done sync.WaitGroup
	done.Go(func() { _ = n.Run(ctx) })
	n.stop = func() {
		cancel()
		done.Wait()
	}
	c.running[name] = n
}

// send implements rpc.Transport.
func (c *testCluster) send(ctx context.Context, node, _ string, request []byte) ([]byte, error) {
	n := locked(c, func() *testNode { return c.running[node] })
	if n == nil {
		return nil, errors.New("down")
	}
	return rpc.NewHandler(func(_ context.Context, q ReportRequest) (Report, error) { return n.Report(q), nil })(ctx, "", request)
}

// viewFrom returns a node's view, in which the first running node leads the only shard.
func (c *testCluster) viewFrom(self string) Cluster {
	v := Cluster{Peers: map[string]bool{}, Leaders: map[uint16]string{}, UnseenVoters: c.unseenVoters}
	for _, name := range slices.Backward(c.names) {
		v.Peers[name] = c.running[name] != nil
		if v.Peers[name] {
			v.Leaders[1] = name
		} else {
			v.Down = append(v.Down, api.Alert{Name: nodeDown, Subject: name, Notice: !c.crashed[name]})
		}
	}
	delete(v.Peers, self)
	return v
}

// stop ends a node's process.
func (c *testCluster) stop(name string) {
	n := c.running[name]
	c.mu.Unlock()
	n.stop()
	c.mu.Lock()
	delete(c.running, name)
}

// wait lets the watchers run.
func (c *testCluster) wait(d time.Duration) {
	c.mu.Unlock()
	time.Sleep(d)
	synctest.Wait()
	c.mu.Lock()
}

// stays checks for the given time that every ready node has the named alerts, and no others.
func (c *testCluster) stays(d time.Duration, want string) {
	c.t.Helper()
	for range d / time.Second {
		c.wait(time.Second)
		for name, n := range c.running {
			var got []string
			for _, a := range Merge(n.Alerts()) {
				got = append(got, a.Name)
			}
			if n.Ready() && strings.Join(got, " ") != want {
				c.t.Fatalf("%s has the alerts %+v, want %q", name, n.Alerts(), want)
			}
		}
	}
}

// becomes checks the alerts after the given time.
func (c *testCluster) becomes(d time.Duration, want string) {
	c.t.Helper()
	c.wait(d)
	c.stays(time.Second, want)
}

// restartAll restarts the running nodes in turn, and checks the alerts throughout.
func (c *testCluster) restartAll(want string) {
	c.t.Helper()
	for _, name := range slices.Sorted(maps.Keys(c.running)) {
		c.stop(name)
		c.stays(10*time.Second, want)
		c.start(name)
		c.stays(20*time.Second, want)
	}
}

// first returns the first problem in the status of n1.
func (c *testCluster) first() api.Alert {
	c.t.Helper()
	var s api.Status
	c.running["n1"].FillStatus(&s)
	if len(s.Problems) == 0 {
		c.t.Fatal("no problem is listed")
	}
	return s.Problems[0]
}

// activity returns a node's Activity.
func (c *testCluster) activity(name string) *Activity { return c.running[name].o.Activity }

// A planned absence is not listed, but a voter that has not responded since the node started may be dead.
func TestUnseenVoterGetsANotice(t *testing.T) {
	inCluster(t, "n1 n2 n3", func(c *testCluster) {
		hasNotice := func() bool {
			return slices.ContainsFunc(c.running["n1"].Problems(), func(a api.Alert) bool { return a.Name == nodeDown && a.Notice })
		}
		c.stop("n3")
		c.stays(10*time.Second, "")
		if hasNotice() {
			t.Error("a planned absence is listed")
		}
		c.unseenVoters = []string{"n3"}
		c.stays(10*time.Second, "")
		if !hasNotice() {
			t.Error("an unseen voter is not listed")
		}
	})
}
