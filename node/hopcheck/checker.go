// Package hopcheck tries next hops without sending mail: from every node for "quorumta test delivery", and
// periodically on each node.
//
// A test routes an unqueued message with the code and the running rules of delivery, and opens its sessions through a
// site.Diagnostic. It therefore sees what a delivery would see, and changes no backoff, limit or circuit breaker. Whatever
// was not tried is unknown, and neither passes nor fails.
package hopcheck

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/api"
	"quorumta/cluster/health"
	"quorumta/cluster/wire"
	"quorumta/config"
	"quorumta/delivery/limit"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/suspension"
	"quorumta/internal/rpc"
	"quorumta/policy/rewrite"
	"quorumta/queue"
	"quorumta/security/tlspolicy"
	"quorumta/toolchain/simulation"
)

const (
	// methodTest is the RPC that runs a test on one node.
	methodTest rpc.Method[api.DeliveryTestRequest, api.NodeTest] = "delivery.test"
	// routeTimeout limits routing, and sessionTimeout the session with one hop. The latter exceeds the default
	// connect timeout.
	routeTimeout   = 30 * time.Second
	sessionTimeout = 45 * time.Second
	callTimeout    = routeTimeout + sessionTimeout + 5*time.Second
	// maxTests limits a node's concurrent tests. Further ones are refused.
	maxTests = 4
)

// Cluster is the part of *cluster.Node that a Checker uses.
type Cluster interface {
	Nodes() []health.NodeStatus
	Call(ctx context.Context, node, method string, request []byte) ([]byte, error)
	Handle(method string, h wire.Handler)
}

// Options configures a Checker.
type Options struct {
	Node  Cluster
	Queue *queue.Queue
	// Sites and Suspensions are those of delivery.
	Sites       *site.Set
	Suspensions *suspension.Watcher
	// Schedule runs a task in the scheduler of delivery.
	Schedule func(name string, after time.Duration, run func(context.Context) time.Duration)
	// OnReached is called after one of the hosts has accepted a session.
	OnReached func([]route.Host)
	Log       *slog.Logger
	Meter     metric.Meter
}

// Settings are the running configuration and the rules compiled from it.
type Settings struct {
	File     *config.File
	Router   *route.Table
	TLS      *tlspolicy.Checker
	Outgoing *outgoing.Rules
	// Rewrites are the rules that apply when a message is accepted.
	Rewrites rewrite.Rules
	// Accept runs a message through policy. It fails if no listener can serve the client.
	Accept func(context.Context, *simulation.Mail) (*simulation.Acceptance, error)

	// revision is as in alterations.
	revision uint64
}

// Checker runs tests on request and checks periodically. It is safe for concurrent use.
type Checker struct {
	o Options
	// lastChecked holds the settings of the last finished round.
	settings, lastChecked atomic.Pointer[Settings]
	// recheck is set if the next round should repeat the failed checks.
	recheck atomic.Bool
	// slots holds a value for each test in progress.
	slots       chan struct{}
	alterations alterations

	mu sync.Mutex // guards next
	// dueAt holds the time at which each periodic check is due. The results are in the records of the hops.
	dueAt map[string]time.Time
}

// New returns a Checker, and registers its RPC and its metric. Set must be called before the node runs.
func New(o Options) (*Checker, error) {
	c := &Checker{o: o, slots: make(chan struct{}, maxTests), dueAt: map[string]time.Time{}}
	methodTest.Handle(rpc.RegistryFor(o.Node), c.testLocally)
	_, err := o.Meter.Float64ObservableGauge("quorumta_delivery_check_failing", metric.WithUnit("s"),
		metric.WithDescription("How long this node's periodic check of a next hop has been failing; by site, reply"),
		metric.WithFloat64Callback(c.observeFailures))
	return c, err
}

// Configure applies new settings. After a reload, all hops are checked at once.
func (c *Checker) Configure(s Settings) {
	c.alterations.load(&s)
	if c.settings.Swap(&s) != nil {
		c.o.Schedule(roundTask, 0, c.runDueChecks)
	}
}

// Validate returns an error if a request is malformed.
func (c *Checker) Validate(q api.DeliveryTestRequest) error {
	_, err := c.settings.Load().newMessage(q)
	return err
}

// Test runs a test on every node that delivers mail, and then queues the message if q asks for it.
func (c *Checker) Test(ctx context.Context, q api.DeliveryTestRequest) (*api.DeliveryTest, error) {
	s := c.settings.Load()
	m, err := s.newMessage(q)
	if err != nil {
		return nil, err
	}
	var nodes []string
	for _, n := range c.o.Node.Nodes() {
		if !n.Witness {
			nodes = append(nodes, n.Name)
		}
	}
	if len(nodes) == 0 {
		return nil, errors.New("this node does not know the members of its cluster yet")
	}
	slices.Sort(nodes)
	report := &api.DeliveryTest{Address: m.Recipients[0].Address.String(), Sender: m.Accepted.Envelope.From.String()}
	for _, r := range methodTest.CallAll(ctx, c.o.Node.Call, nodes, callTimeout, q) {
		if r.Err != nil {
			r.Response = api.NodeTest{Result: api.TestUnknown, Error: r.Err.Error(), Hops: []api.HopTest{}}
		}
		r.Response.Node = r.Node
		report.Nodes = append(report.Nodes, r.Response)
		report.Result = report.Result.And(r.Response.Result)
	}
	if q.Send && ctx.Err() == nil {
		report.Message = c.send(ctx, s, m)
	}
	return report, nil
}

// testLocally runs a test on this node. Afterward, the failed periodic checks are repeated, so that an operator who has
// seen a repair work need not wait for the alert to end.
func (c *Checker) testLocally(ctx context.Context, q api.DeliveryTestRequest) (api.NodeTest, error) {
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	default:
		return api.NodeTest{}, errors.New("too many delivery tests are running on this node; try again in a minute")
	}
	r := testRun{Checker: c, Settings: c.settings.Load(), isManual: true, purpose: limit.WithOperatorLogin()}
	m, err := r.newMessage(q)
	if err != nil {
		return api.NodeTest{}, err
	}
	hops, complete := r.testMessage(ctx, m)
	out := api.NodeTest{Note: m.unchecked, Hops: []api.HopTest{}}
	if !complete {
		out.Result = api.TestUnknown
		out.Error = "the address has too many recipients and next hops to test them all"
	}
	for _, h := range hops {
		out.Hops = append(out.Hops, h.HopTest)
		out.Result = out.Result.And(h.Result)
	}
	if len(c.failures()) > 0 {
		c.recheck.Store(true)
		c.o.Schedule(roundTask, 0, c.runDueChecks)
	}
	return out, nil
}
