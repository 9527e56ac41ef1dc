package sim_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/stats"
	"quorumta/cluster"
	"quorumta/cluster/store"
	"quorumta/delivery"
	"quorumta/delivery/dsn"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/dns"
	"quorumta/internal/formatversion"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue"
	"quorumta/security/credential"
	"quorumta/smtp"
	"quorumta/test/sim"
)

// Cluster is a simulated cluster on one network. Its methods must be called from one goroutine unless noted.
type Cluster struct {
	t        *testing.T
	random   *rand.Rand
	clocks   *clocks
	net      *sim.Network
	log      *runLog
	operator *operator
	graph    *mailGraph
	keys     *keyAdmin
	figures  *figures
	lineage  lineage

	invariants  invariants
	decisions   decisions
	credentials credentials
	// nodeFaults holds what fails on single nodes, or nil.
	nodeFaults atomic.Pointer[nodeFaults]

	mu       sync.Mutex // guards the fields below; only the owner writes, and it reads without the lock
	names    []string   // current, joining and leaving members
	machines map[string]*machine

	// killed tracks killed processes whose goroutines are still running in isolation.
	killed sync.WaitGroup

	// checkUsage makes conclude check disk usage, which sends more mail and may stop a node.
	checkUsage bool
	// smarthost is that of the layout.
	smarthost bool
}

// machine holds a node's persistent state and its current process.
type machine struct {
	name string
	// first is the first-start data from init or join. seeds maps the names of the nodes to contact first to
	// their addresses.
	first   cluster.FirstStart
	seeds   map[string]string
	diskID  int // changes when the disk is replaced by an empty one
	witness bool
	zone    string // "" if zones are not used
	level   int    // newest format version that its binary supports
	idle    bool   // must not be started, yet or ever again
	keys    keyFile
	disk    *sim.Disk
	earlier diskImage               // the disk at some moment among the faults
	torn    bool                    // it is restored from a file copy, so it may fail to start or run
	run     atomic.Pointer[process] // nil while the node is down
}

// process is one run of a node.
type process struct {
	node       *cluster.Node
	queue      *queue.Queue
	delivery   *delivery.Deliverer
	smtp       *smtp.Server
	stats      *stats.Collector // nil without figures, like admin
	admin      *api.Client
	components []*component // in shutdown order
	gate       callGate
	dead       atomic.Bool
	fatal      atomic.Pointer[error]

	credentials *credential.Store
	// runClients presents credentials to the process. It is nil on a witness.
	runClients func(context.Context) error
}

// callGate tracks direct calls to the queue that bypass SMTP. As with sessions, shutdown waits for those in
// progress.
type callGate struct {
	mu     sync.Mutex // guards closed and every inside.Add
	closed bool
	inside sync.WaitGroup
}

// enter admits a call unless the gate is closed. An admitted caller must call inside.Done.
func (d *callGate) enter() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		d.inside.Add(1)
	}
	return !d.closed
}

// drain closes the gate and waits for the calls in progress.
func (d *callGate) drain() {
	d.mu.Lock()
	d.closed = true
	d.mu.Unlock()
	d.inside.Wait()
}

// component is a part of a process that runs until its context ends.
type component struct {
	name  string
	stop  context.CancelFunc
	ended chan struct{}
	err   error // read after ended
}

// NewCluster starts a cluster with one shard per node.
func NewCluster(t *testing.T, l layout, random *rand.Rand, log *runLog) *Cluster {
	testenv.SkipIfShort(t, "simulates a cluster")
	c := &Cluster{t: t, random: random, clocks: l.clocks, net: sim.NewNetwork(), log: log, machines: map[string]*machine{}}
	c.operator = &operator{cluster: c, random: rand.New(rand.NewPCG(random.Uint64(), 0)), named: l.nodes}
	c.graph = l.graph
	c.figures = l.figures
	c.smarthost = l.smarthost
	c.invariants.probes = map[cluster.ShardID]probe{}
	seeds := map[string]string{}
	for i := range l.nodes {
		name := fmt.Sprintf("n%d", i+1)
		seeds[name] = name + ":7900"
		c.names = append(c.names, name)
		c.machines[name] = &machine{name: name, seeds: seeds, disk: stalls.NewDisk(), level: cmp.Or(l.level, formatversion.Newest)}
		if l.zones != nil {
			c.machines[name].zone = l.zones[i]
		}
	}
	c.prepareBootstrap(l)
	c.keys = l.keys
	c.keys.install(c)
	for _, name := range c.names {
		c.Start(name)
	}
	return c
}

// process returns the named node's running process, or nil. It may be called from any goroutine.
func (c *Cluster) process(name string) *process {
	c.mu.Lock()
	m := c.machines[name]
	c.mu.Unlock()
	if m == nil {
		return nil
	}
	return m.run.Load()
}

// memberAt returns the name of member n, modulo the number of members. It may be called from any goroutine.
func (c *Cluster) memberAt(n int) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.names[n%len(c.names)]
}

// Start starts the node unless it is running or marked idle.
func (c *Cluster) Start(name string) {
	m := c.machines[name]
	if m == nil || m.idle || m.run.Load() != nil {
		return
	}
	p, err := c.open(m)
	if err != nil && (m.disk.HasSpaceLimit() || errors.Is(err, syscall.ENOSPC)) { // the disk may have free space again by now
		c.log.logf("%s does not start, for its disk is full: %v", name, err)
		if errors.Is(err, store.ErrNoFlush) { // the process exits, which releases its lock
			c.log.leftBehind.Store(true)
			m.disk = m.disk.PowerLoss(100, c.random)
		}
		return
	}
	if isObsolete(err) || err != nil && m.torn {
		c.log.logf("%s refuses to start: %v", name, err)
		m.idle = true
		return
	}
	if err != nil {
		c.log.complain("start %s: %v", name, err)
		c.t.FailNow()
	}
	p.start()
	m.run.Store(p)
}

// start runs the components, innermost first.
func (p *process) start() {
	type runner struct {
		name string
		run  func(context.Context) error
	}
	runners := []runner{{"cluster", p.node.Run}, {"queue", p.queue.Run}}
	if p.runClients != nil {
		runners = append(runners, runner{"credentials", p.runClients})
	}
	if p.stats != nil {
		runners = append(runners, runner{"statistics", p.stats.Run})
	}
	for _, r := range append(runners, runner{"delivery", p.delivery.Run}, runner{"smtp", p.smtp.Run}) {
		ctx, cancel := context.WithCancel(context.Background())
		x := &component{name: r.name, stop: cancel, ended: make(chan struct{})}
		p.components = append([]*component{x}, p.components...)
		go func() {
			defer close(x.ended)
			x.err = r.run(ctx)
		}()
	}
}

// Stop shuts the node down gracefully, which must not lose mail or leave any in doubt.
func (c *Cluster) Stop(name string) {
	p := c.process(name)
	if p == nil {
		return
	}
	if p.fatal.Load() != nil || p.removed() {
		c.Crash(name)
		return
	}
	c.net.Resume(name) // as systemd does: a paused process cannot exit
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	_ = p.smtp.Drain(ctx) // the only error is a timeout
	p.gate.drain()
	if !c.stopAndWait(name, p.components[1]) {
		c.Crash(name)
		return
	}
	ctx, cancel = context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	_ = p.node.Drain(ctx) // on failure the others hold an election
	for _, r := range p.components {
		// Stopping the store fails the writes that wait for space. Pebble may then end the process, which
		// here would end all nodes.
		if r.name == "cluster" && c.machines[name].disk.HasSpaceLimit() || !c.stopAndWait(name, r) {
			c.Crash(name)
			return
		}
		if r.err != nil && !errors.Is(r.err, context.Canceled) && !p.removed() && p.fatal.Load() == nil {
			c.log.complain("%s of %s: %v", r.name, name, r.err)
		}
	}
	if c.machines[name].disk.IsHung() { // the final flush would never finish, so the process is killed
		c.Crash(name)
		return
	}
	c.machines[name].run.Store(nil)
	switch err := p.node.Close(); {
	case err != nil && p.fatal.Load() == nil:
		c.log.complain("close %s: %v", name, err)
	case errors.Is(err, store.ErrAbandoned): // the process exits, which releases its lock
		c.log.leftBehind.Store(true)
		c.machines[name].disk = c.machines[name].disk.PowerLoss(100, c.random)
	}
	c.net.Crash(name) // close the process's pooled connections
}

// stopTimeout is how long a component may take to stop before its process is killed, as a supervisor would do.
const stopTimeout = 2 * time.Minute

// stopAndWait stops a node's component and waits for it. It returns false if the process has failed fatally or
// does not stop in time, which only a hung or full disk excuses.
func (c *Cluster) stopAndWait(name string, r *component) bool {
	r.stop()
	for end := time.Now().Add(stopTimeout); time.Now().Before(end); {
		select {
		case <-r.ended:
			return true
		case <-time.After(100 * time.Millisecond): // of virtual time
			if c.process(name).fatal.Load() != nil {
				return false
			}
		}
	}
	if disk := c.machines[name].disk; !disk.IsHung() && !disk.HasSpaceLimit() {
		c.log.complain("%s of %s does not stop", r.name, name)
		_ = pprof.Lookup("goroutine").WriteTo(c.log, 1) // the log does not fail
	}
	return false
}

// removed reports whether the process has exited because its node is no longer a member.
func (p *process) removed() bool {
	return p.exited() && isObsolete(p.components[len(p.components)-1].err)
}

// isObsolete reports whether a node has failed because it was removed or its data directory is obsolete.
func isObsolete(err error) bool {
	return errors.Is(err, cluster.ErrRemoved) || errors.Is(err, cluster.ErrClone)
}

// Crash kills the node's process. Unsynced writes survive.
func (c *Cluster) Crash(name string) { c.kill(name, 100) }

// PowerLoss cuts the power to the node's machine. kept is the percentage of unsynced data that survives.
func (c *Cluster) PowerLoss(name string, keepPercent int) { c.kill(name, keepPercent) }

// kill makes the node disappear at once. Its remaining goroutines are disconnected from the network and the
// disk.
func (c *Cluster) kill(name string, keepPercent int) {
	m, p := c.machines[name], c.process(name)
	if p == nil {
		return
	}
	m.run.Store(nil)
	p.dead.Store(true)
	c.net.Crash(name)
	c.net.Resume(name)
	old := m.disk
	m.disk = old.PowerLoss(keepPercent, c.random)
	old.Resume()
	old.RemoveSpaceLimit()
	for _, r := range p.components {
		r.stop()
	}
	c.killed.Go(func() {
		for _, r := range p.components {
			<-r.ended
		}
		p.gate.drain()
		if err := p.node.Close(); err != nil { // that disk is never read again
			c.log.logf("the dead %s was closed: %v", name, err)
			if errors.Is(err, store.ErrAbandoned) {
				c.log.leftBehind.Store(true)
			}
		}
	})
}

// Pause suspends the node's process like SIGSTOP, except that its timers keep running.
func (c *Cluster) Pause(name string) {
	if c.process(name) != nil {
		c.net.Pause(name)
		c.Hang(name)
	}
}

// Hang blocks writes to the node's disk.
func (c *Cluster) Hang(name string) {
	if c.process(name) != nil && !*sleepless {
		c.machines[name].disk.Hang()
	}
}

// Resume ends Pause and Hang.
func (c *Cluster) Resume(name string) {
	c.net.Resume(name)
	if m := c.machines[name]; m != nil {
		m.disk.Resume()
	}
}

// Reap cleans up processes that have exited after a disk failure or removal from the cluster. It returns the
// names of the former.
func (c *Cluster) Reap() (names []string) {
	for _, name := range c.names {
		p := c.process(name)
		if p == nil {
			continue
		}
		switch {
		case p.fatal.Load() != nil:
			c.Crash(name)
			names = append(names, name)
		case p.removed():
			c.log.logf("%s has left, and ends", name)
			c.Crash(name)
			c.machines[name].idle = true
		}
	}
	return names
}

// Close stops all nodes and waits for their goroutines.
func (c *Cluster) Close() {
	for _, name := range c.names {
		c.Stop(name)
	}
	c.killed.Wait()
	time.Sleep(time.Minute) // a dial outlives its call until its own timeout
}

// Leader returns the name of the shard's active leader, or of any running node if there is none.
func (c *Cluster) Leader(shard cluster.ShardID) string {
	any := c.names[0]
	for _, name := range c.names {
		p := c.process(name)
		if p == nil {
			continue
		}
		if _, ok := p.node.Term(shard); ok {
			return name
		}
		any = name
	}
	return any
}

// minFreeBytes is the free disk space that a node requires.
const minFreeBytes = 2 << 20

// open creates the components of a node.
func (c *Cluster) open(m *machine) (*process, error) {
	p := &process{}
	log := slog.New(c.log.handlerFor(m.name))
	host := c.net.Host(m.name)
	o := cluster.Options{
		Name: m.name, Listen: m.seeds[m.name], Members: m.seeds, FirstStart: &m.first,
		ClusterID: "c1", Dir: "data", FS: m.disk, Network: host, MemoryBytes: 8 << 20,
		SnapshotBytes: 128 << 10, TrailingBytes: 64 << 10, // so that snapshots are taken and sent
		Version: "sim", MaxFormatVersion: m.level, Log: log, Zone: m.zone, AcrossZones: m.zone != "",
		Witness: m.witness, Keys: &m.keys, MinFreeBytes: minFreeBytes,
		OnFatal: func(err error) {
			if p.fatal.CompareAndSwap(nil, &err) && !p.dead.Load() {
				log.Error("fatal", "error", err)
			}
		},
	}
	if m.witness {
		o.TrailingBytes = 64 << 20 // entries that only the witness still has must survive until a wiped node catches up
	}
	var err error
	if p.node, err = cluster.Open(o); err != nil {
		return nil, err
	}
	var keepUndelivered time.Duration
	if c.smarthost {
		keepUndelivered = 24 * time.Hour
	}
	queueOptions := queue.Options{
		DecisionsFS: m.disk, DecisionsFile: "data/decisions",
		UploadTimeout: 2 * time.Minute, SpoolDir: c.t.TempDir(), Log: log, Now: c.clocks.forNode(m.name),
		FormatVersion: func() int { return max(1, p.node.Map().FormatVersion) }, Keys: p.node.Keys(),
		Retention: func() queue.Retention { return queue.Retention{History: 24 * time.Hour, Undelivered: keepUndelivered} },
	}
	if c.figures != nil {
		c.figures.configure(p, &queueOptions)
	}
	p.queue = queue.New(p.node, queueOptions)
	c.credentials.wire(c, p, m.witness, log)
	if p.delivery, err = newDelivery(p, nodeView{cluster: c, name: m.name, host: host}, log, c.graph); err != nil {
		return nil, err
	}
	if c.figures != nil {
		c.figures.wire(c, p, log)
	}
	if c.smarthost {
		p.delivery.SetRules(smarthostRules(log))
	}
	p.smtp, err = newReception(p.queue, m.name, host, log)
	return p, err
}

func newDelivery(p *process, view nodeView, log *slog.Logger, graph *mailGraph) (*delivery.Deliverer, error) {
	table := view.newRouter(zone{}, []route.Router{{Name: "internet", MX: true}})
	rules, err := retry.New([]retry.Rule{
		{Name: "often", Steps: []retry.Step{{Letter: 'F', Cutoff: 96 * time.Hour, Interval: 5 * time.Second, Factor: 1}}},
	}, retry.Options{})
	if err != nil {
		return nil, err
	}
	minute := time.Minute
	return delivery.New(delivery.Options{
		Process: p.queue.Process(), Queue: p.queue, Peers: p.node,
		MayDeliver: func(shard uint16, term uint64) bool {
			held, ok := p.node.Term(shard)
			return ok && held == term && p.node.Healthy()
		},
		Rules: graph.configure(view, delivery.Rules{
			Router: table, Retry: rules, RepeatDelay: 5 * time.Second,
			DSN: &dsn.Builder{Hostname: "us.example", Postmaster: mail.Address{Local: "postmaster", Domain: "us.example"}, Log: log},
		}),
		Sites: site.Options{
			SMTP: smtpclient.Options{Hostname: "us.example", Timeouts: smtpclient.Timeouts{
				Greeting: minute, Hello: minute, Mail: minute, Rcpt: minute, Data: minute, Block: minute, Dot: minute,
			}},
			InitialBackoff: time.Second, MaxBackoff: 10 * time.Second,
			Dial: view.dial,
		},
		Log: log,
	})
}

// zone is a fake resolver in which both sinks are MX hosts for every domain.
type zone struct{}

// sinks maps the names of the destination hosts to their addresses.
var sinks = map[string]netip.Addr{
	"sink1": netip.MustParseAddr("192.0.2.1"),
	"sink2": netip.MustParseAddr("192.0.2.2"),
}

// LookupSRV implements route.Resolver.
func (zone) LookupSRV(context.Context, string) ([]dns.SRV, dns.Origin, error) {
	return nil, dns.Origin{}, dns.ErrNoData
}

// LookupMX implements route.Resolver.
func (zone) LookupMX(_ context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	other := "sink1.example"
	if domain == other {
		other = "sink2.example"
	}
	return []dns.MX{{Host: domain, Preference: 10}, {Host: other, Preference: 10}}, dns.Origin{Name: domain}, nil
}

// LookupHost implements route.Resolver.
func (zone) LookupHost(_ context.Context, name string) ([]netip.Addr, dns.Origin, error) {
	for sink, a := range sinks {
		if name == sink+".example" {
			return []netip.Addr{a}, dns.Origin{Name: name}, nil
		}
	}
	return nil, dns.Origin{}, dns.ErrNotFound
}

// LookupConfigured implements route.Resolver.
func (z zone) LookupConfigured(ctx context.Context, name string) (dns.HostResult, error) {
	addrs, _, err := z.LookupHost(ctx, name)
	return dns.HostResult{Name: name, Addrs: addrs}, err
}

func newReception(q *queue.Queue, name string, host *sim.Host, log *slog.Logger) (*smtp.Server, error) {
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		return nil, err
	}
	return smtp.New(smtp.Options{
		Queue: q, Hostname: name + ".us.example",
		Listeners: []smtp.Listener{{Name: "mx", Address: name + ":25"}},
		Limits:    smtp.Limits{PerClient: 2000},
		Policy:    smtp.Policy{Env: env, Rcpt: smtp.Rules{{Name: "all", Verdict: policy.Accept}}},
		Listen: func(address string) (net.Listener, error) {
			l, err := host.Listen(address)
			return clients{l}, err
		},
		Log: log,
	})
}

// clients makes accepted connections appear to come from a public IP address.
type clients struct{ net.Listener }

// Accept implements net.Listener.
func (c clients) Accept() (net.Conn, error) {
	conn, err := c.Listener.Accept()
	return client{conn}, err
}

type client struct{ net.Conn }

// RemoteAddr implements net.Conn.
func (client) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 9), Port: 1025} }
