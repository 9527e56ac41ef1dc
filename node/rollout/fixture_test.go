package rollout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/cluster/wire"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/formatversion"
	"quorumta/internal/rpc"
	"quorumta/node/reload"
)

// fakeCluster runs Rollouts with real files on a real cluster map, without Raft. It needs a synctest bubble.
type fakeCluster struct {
	t     *testing.T
	nodes []*fakeNode
	// gated makes the nodes validate their files.
	gated bool

	mu       sync.Mutex // guards the rest, and the state of the nodes
	m        control.Map
	contents map[uint64][]byte
	// skipped is added to the clock. failConfig makes storing the next configuration fail.
	skipped    time.Duration
	failConfig bool
}

// fakeNode implements Cluster for one member.
type fakeNode struct {
	*Manager
	c          *fakeCluster
	name, file string
	// stop is nil while the node is down. m is its copy of the map, which survives a crash.
	stop     func()
	m        control.Map
	changed  chan struct{}
	handlers map[string]wire.Handler
	// loaded lists the configurations that the node has loaded since it started.
	loaded []int
	// lacksContent, if not nil, is called with the cluster's lock held and makes Content fail.
	lacksContent func() bool
	// witness is set before the node starts. atStep, if set, is called between the steps of a switch.
	witness bool
	atStep  atomic.Pointer[func()]
	// unannounced makes the other nodes take this one for down, as just after its start.
	unannounced atomic.Bool
	// log receives the node's errors.
	log bytes.Buffer
	// mode holds the node's Mode, or nothing.
	mode atomic.Value
	// gate is set in a gated cluster, and installed is the configuration that it has chosen.
	gate      *reload.Validator
	installed atomic.Pointer[config.File]
}

// sharedText returns the shared part of the configuration with the number c.
func sharedText(c int) string { return fmt.Sprintf("limits: {received: %d}\n", c) }

// nodeText returns the node-specific part of a file.
func nodeText(name string) string {
	return "node: " + name + "\ncluster: {zone: a}\nlisteners: [{name: mx, tls: offer}]\n"
}

func newFakeCluster(t *testing.T, size int) *fakeCluster { return startFakeCluster(t, size, false) }

func startFakeCluster(t *testing.T, size int, gated bool) *fakeCluster {
	c := &fakeCluster{t: t, gated: gated, m: control.Map{Version: 1, FormatVersion: formatversion.Newest}, contents: map[uint64][]byte{}}
	for i := range size {
		n := &fakeNode{c: c, name: fmt.Sprint("n", i+1), file: filepath.Join(t.TempDir(), "quorumta.yaml"), m: c.m, changed: make(chan struct{})}
		n.writeFile(n.ownText() + sharedText(0))
		c.nodes = append(c.nodes, n)
	}
	for _, n := range c.nodes {
		n.start()
		t.Cleanup(n.crash)
	}
	c.settle()
	return c
}

// settle lets the nodes finish their work.
func (c *fakeCluster) settle() {
	time.Sleep(3 * watchInterval)
	synctest.Wait()
}

// skip advances the nodes' clock. Their timers do not notice, so it also wakes the nodes as a new map would.
func (c *fakeCluster) skip(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.skipped += d
	for _, n := range c.nodes {
		n.offerLocked(n.m)
	}
}

func (c *fakeCluster) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Add(c.skipped)
}

func (c *fakeCluster) failNextConfig() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failConfig = true
}

func (c *fakeCluster) hasQuorum() bool { return c.nodes[0].Leader(controlGroup) != "" }

// leaderLocked returns the first running node if a majority runs, and otherwise nil.
func (c *fakeCluster) leaderLocked() *fakeNode {
	up := slices.DeleteFunc(slices.Clone(c.nodes), func(n *fakeNode) bool { return n.stop == nil })
	if 2*len(up) <= len(c.nodes) {
		return nil
	}
	return up[0]
}

// publishLocked gives the current map to the running nodes, if they have quorum.
func (c *fakeCluster) publishLocked() {
	for _, n := range c.nodes {
		if n.stop != nil && c.leaderLocked() != nil {
			n.offerLocked(c.m)
		}
	}
}

func (n *fakeNode) offerLocked(m control.Map) {
	close(n.changed)
	n.m, n.changed = m, make(chan struct{})
}

func (n *fakeNode) writeFile(text string) {
	_ = os.Remove(n.file) // it may be unreadable
	if err := os.WriteFile(n.file, []byte(text), 0o600); err != nil {
		n.c.t.Fatal(err)
	}
}

var configNumber = regexp.MustCompile(`received: (\d+)`)

// load records that the node runs text, or the file if text is nil, and returns its digest.
func (n *fakeNode) load(text []byte) (string, error) {
	stored := text != nil
	if !stored {
		text, _ = os.ReadFile(n.file) // Parse reports the error
	}
	shared, err := config.ParseSharedPart(nil, text)
	if err != nil {
		return "", err
	}
	number, err := strconv.Atoi(string(configNumber.FindSubmatch(text)[1]))
	n.expectFiles(text, stored, number)
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.loaded = append(n.loaded, number)
	return shared.Digest, err
}

func (n *fakeNode) reload(ctx context.Context) error {
	if n.c.gated {
		return gatedNode{n.gate, n}.Load(ctx, nil)
	}
	n.step()
	digest, err := n.load(nil)
	n.RecordLoaded(digest, nil)
	return err
}

func (n *fakeNode) loadedConfigs() []int {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return slices.Clone(n.loaded)
}

func (n *fakeNode) isUp() bool {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return n.stop != nil
}

// start starts the node as Serve does. It runs alone with its stored map before it reaches the others.
func (n *fakeNode) start() {
	n.loaded, n.handlers = nil, map[string]wire.Handler{}
	g, digest, err := n.loadAtStart()
	if err == nil {
		n.Manager, err = Open(Options{
			Validator: g, Node: n, Witness: n.witness, File: n.file, DataDir: filepath.Dir(n.file), Reload: n.reload, Now: n.c.now,
			Log:          slog.New(slog.NewTextHandler(&n.log, &slog.HandlerOptions{Level: slog.LevelError})),
			Mode:         func() Mode { m, _ := n.mode.Load().(Mode); return m },
			Check:        func(context.Context, Candidate) Findings { n.step(); return Findings{} },
			IsReloadable: func(key string) bool { return key == "limits.received" },
			Preview: func(context.Context, []byte) (*api.Preview, float64, error) {
				return &api.Preview{}, 0, nil
			},
			CountCredentials: func() map[string]int { return nil },
			OnRollback:       func(context.Context, uint64, string) {},
		}, digest)
	}
	if err != nil {
		n.c.t.Fatal(err)
	}
	n.directory.AfterStep = n.step
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = n.Run(ctx) })
	if n.c.gated {
		running.Go(func() {
			n.gate.Watch(ctx, func(context.Context) error { return n.gate.Reload(reload.TriggerPoll, nil, n.install) })
		})
	}
	synctest.Wait()
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.stop = func() { cancel(); running.Wait() }
	n.c.publishLocked()
}

// loadAtStart loads the configuration with which the node starts. The gate is nil unless the cluster is gated.
func (n *fakeNode) loadAtStart() (g Validator, digest string, err error) {
	if !n.c.gated {
		present, _ := os.ReadFile(n.file) // load reports the error
		text, err := LastConfirmedIfOnTrial(n.file, present)
		digest, also := n.load(text)
		return nil, digest, errors.Join(err, also)
	}
	n.gate = n.newGate()
	s, err := n.gate.Select()
	if err != nil {
		return nil, "", fmt.Errorf("%s does not start: %w", n.name, err)
	}
	n.gate.RecordStart(s, slog.New(slog.DiscardHandler))
	return gatedNode{n.gate, n}, s.File.Digest(), n.install(s.File)
}

// crash stops the node if it is running.
func (n *fakeNode) crash() {
	n.c.mu.Lock()
	stop := n.stop
	n.stop = nil
	n.c.mu.Unlock()
	if stop != nil {
		stop()
	}
}

// rollback does what the rollback command does without a number.
func (n *fakeNode) rollback() error {
	number, reject, err := api.PlanRollback(n.List(), n.Unconfirmed())
	if err != nil {
		return err
	}
	if reject {
		_, err = n.Confirm(n.c.t.Context(), api.ConfirmRequest{Number: number, Rollback: true, By: "ann"})
	} else {
		_, err = n.Push(n.c.t.Context(), api.PushRequest{Number: number, By: "ann"})
	}
	return err
}

func (n *fakeNode) Name() string { return n.name }

func (n *fakeNode) Handle(method string, h wire.Handler) { n.handlers[method] = h }

func (n *fakeNode) Map() control.Map {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return n.m
}

func (n *fakeNode) MapChanged() <-chan struct{} {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return n.changed
}

func (n *fakeNode) StoreItem(_ context.Context, x control.Item, content []byte, before uint64, limit int) error {
	c := n.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.stop == nil || c.leaderLocked() == nil {
		return group.ErrNotLeader
	}
	if x.Name == configItem && c.failConfig {
		c.failConfig = false
		return group.ErrNotLeader
	}
	events, err := c.m.StoreItem(x, content, before, limit, time.Now().Add(c.skipped))
	if len(events) > 0 {
		c.m, err = c.m.Apply(c.m.Version+1, control.Change{Base: c.m.Version, Events: events})
		c.contents[c.m.Version] = content
		c.publishLocked()
	}
	return err
}

func (n *fakeNode) Content(_ context.Context, x control.Item) ([]byte, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	if n.lacksContent != nil && n.lacksContent() {
		return nil, cluster.ErrNoContent
	}
	return n.c.contents[x.Number], nil
}

func (n *fakeNode) Nodes() (all []health.NodeStatus) {
	for _, other := range n.c.nodes {
		all = append(all, health.NodeStatus{Name: other.name, Alive: other.isUp() && (other == n || !other.unannounced.Load()), Witness: other.witness})
	}
	return all
}

func (n *fakeNode) Call(ctx context.Context, name, method string, request []byte) ([]byte, error) {
	other := n.c.nodes[slices.IndexFunc(n.c.nodes, func(x *fakeNode) bool { return x.name == name })]
	if !n.isUp() || !other.isUp() {
		return nil, wire.ErrUnreachable
	}
	if method == string(store.MethodFetchFile) {
		n.step()
	}
	if h := other.handlers[method]; h != nil {
		return h(ctx, n.name, request)
	}
	return nil, rpc.ErrNoMethod
}

func (n *fakeNode) Leader(cluster.ShardID) string {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	if leader := n.c.leaderLocked(); leader != nil {
		return leader.name
	}
	return ""
}

func (n *fakeNode) Term(shard cluster.ShardID) (uint64, bool) { return 1, n.Leader(shard) == n.name }
