package oauth

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/delivery/egress"
	"quorumta/internal/goroutine"
	"quorumta/internal/rpc"
)

const (
	// maxWait is how long a connection waits for a pending token.
	maxWait = 15 * time.Second
	// minReplaceInterval is how long the replacement of a rejected token is kept despite further rejections, which
	// then point to wrong credentials.
	minReplaceInterval = 5 * time.Minute
)

// Options configures a Manager.
type Options struct {
	Cluster *cluster.Node
	// Name is this node's name. IsAlive reports whether another node is responsive.
	Name    string
	IsAlive func(node string) bool
	// Others, unless it is nil, returns the other members, which Call reaches.
	Others func() []string
	Call   rpc.Transport
	// IsIsolated, unless it is nil, reports whether this node delivers mail without a quorum.
	IsIsolated func() bool
	// IsLastNode, unless it is nil, reports whether it does so in survival mode, and may therefore use a refresh token.
	IsLastNode func() bool
	// IsSilent, unless it is nil, reports whether refresh tokens must not be used, because they may belong to another
	// cluster.
	IsSilent func() bool
	// Dir holds refresh tokens until the cluster has stored them.
	Dir string
	// CopyDir, unless it is "", holds the refresh tokens that the cluster has, for survival mode after a crash.
	CopyDir string
	// Now returns the cluster's time.
	Now func() time.Time
	// Transport, if not nil, overrides the HTTP transport.
	Transport http.RoundTripper
	Log       *slog.Logger
	Meter     metric.Meter
}

// Manager manages a node's OAuth tokens. It is safe for concurrent use.
type Manager struct {
	o Options
	// runID distinguishes this run of the node from earlier ones.
	runID    string
	requests metric.Int64Counter
	changed  chan struct{} // signaled when clients changes

	mu      sync.Mutex // guards clients
	clients map[string]*client
}

// New returns a Manager without clients and registers its metrics.
func New(o Options) (*Manager, error) {
	k := &Manager{o: o, runID: rand.Text(), changed: make(chan struct{}, 1)}
	var errs [4]error
	var remaining, failing metric.Int64ObservableGauge
	k.requests, errs[0] = o.Meter.Int64Counter("quorumta_delivery_oauth_requests",
		metric.WithDescription("OAuth token requests made by this node. The result is granted or failed; by token, result"))
	remaining, errs[1] = o.Meter.Int64ObservableGauge("quorumta_delivery_oauth_token_expiry", metric.WithUnit("s"),
		metric.WithDescription("Time until an OAuth token expires, or 0 if there is no token; by token"))
	failing, errs[2] = o.Meter.Int64ObservableGauge("quorumta_delivery_oauth_failing",
		metric.WithDescription("1 while an OAuth token cannot be renewed; by token"))
	_, errs[3] = o.Meter.RegisterCallback(func(_ context.Context, to metric.Observer) error {
		for _, t := range k.List() {
			attrs := metric.WithAttributes(attribute.String("token", t.Name))
			to.ObserveInt64(remaining, int64(max(0, t.Expires.Sub(o.Now())).Seconds()), attrs)
			// The value is 1 if there is an error, and otherwise 0.
			to.ObserveInt64(failing, int64(min(len(t.Error), 1)), attrs)
		}
		return nil
	}, remaining, failing)
	return k, errors.Join(errs[:]...)
}

// Configure replaces the set of clients, by token name. Failing clients retry immediately, since the operator may
// have fixed something.
func (k *Manager) Configure(wanted map[string]egress.OAuthClient) {
	k.mu.Lock()
	defer k.mu.Unlock()
	clients := map[string]*client{}
	for name, settings := range wanted {
		c := k.clients[name]
		if c == nil || c.settings != settings {
			c = newClient(k, name, settings)
		}
		if k.clients != nil { // not at startup, or a crash loop would bypass the backoff
			c.updateStatus(func(s *status) { s.retry = true })
			goroutine.Signal(c.wake)
		}
		clients[name] = c
	}
	k.clients = clients
	goroutine.Signal(k.changed)
}

// Run keeps the tokens fresh until ctx ends. The cluster must keep running until it returns.
func (k *Manager) Run(ctx context.Context) error {
	var all sync.WaitGroup
	defer all.Wait()
	running := map[*client]context.CancelFunc{}
	for {
		wanted := k.currentClients()
		for c, stop := range running {
			if wanted[c.name] != c {
				stop()
				delete(running, c)
			}
		}
		for _, c := range wanted {
			if running[c] == nil {
				clientCtx, stop := context.WithCancel(ctx)
				running[c] = stop
				all.Go(func() { c.run(clientCtx) })
			}
		}
		select {
		case <-k.changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// errRemoved means that a token is requested by mail that was routed before a reload.
var errRemoved = errors.New("the OAuth credentials have been removed from the configuration")

// errPaused means that a token is due, but that Options.IsSilent forbids its renewal.
var errPaused = errors.New("a restored cluster does not spend its OAuth refresh token until it is in use; unless this is a drill, run quorumta queue release --restored")

// Token implements site.Tokens. It returns the named access token, waiting briefly if a renewal is pending.
func (k *Manager) Token(ctx context.Context, name string) (string, error) {
	c := k.currentClients()[name]
	if c == nil {
		return "", errRemoved
	}
	if c.needsLocalToken() && !c.isPaused() {
		return c.obtainLocalToken(ctx)
	}
	s := c.awaitStatus(ctx, func(s *status) bool {
		// A nearly expired token may be expired by the server's clock, and its successor is pending.
		margin := min(time.Minute, s.Expires.Sub(s.RequestedAt)/4)
		return k.o.Now().Add(margin).Before(s.Expires) || s.Error != "" || s.readErr != nil
	})
	switch {
	case k.o.Now().Before(s.Expires):
		return s.AccessToken, nil
	case c.isPaused():
		return "", errPaused
	case s.problem() != "":
		return "", errors.New(s.problem())
	}
	return "", fmt.Errorf("no OAuth token was obtained within %v", maxWait)
}

// Replace implements site.Tokens. It reports a rejected token and waits briefly for a different one.
func (k *Manager) Replace(ctx context.Context, name, rejected string) (string, error) {
	c := k.currentClients()[name]
	if c == nil {
		return "", errRemoved
	}
	var old status
	c.updateStatus(func(s *status) {
		// A token that is itself a replacement is replaced only after minReplaceInterval.
		if s.AccessToken == rejected && (!s.Replacement || k.o.Now().Sub(s.RequestedAt).Abs() >= minReplaceInterval) {
			s.rejectedSerial = s.Serial
		}
		old = *s
	})
	goroutine.Signal(c.wake)
	s := c.awaitStatus(ctx, func(s *status) bool { return s.Serial != old.Serial || s.rejectedSerial != s.Serial || s.Error != "" })
	switch {
	case s.AccessToken != "" && s.AccessToken != rejected:
		return s.AccessToken, nil
	case c.isPaused():
		return "", errPaused
	case s.problem() != "":
		return "", errors.New(s.problem())
	}
	return "", errors.New("the token server has not issued a different one")
}

// List returns the expiry time and any renewal error of each token.
func (k *Manager) List() (list []api.OAuthToken) {
	clients := k.currentClients()
	for _, name := range slices.Sorted(maps.Keys(clients)) {
		s, _ := clients[name].currentStatus()
		list = append(list, api.OAuthToken{Name: name, Expires: api.Time{Time: s.Expires}, Error: s.problem()})
	}
	return list
}

// currentClients returns the clients by name. The map must not be modified.
func (k *Manager) currentClients() map[string]*client {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.clients
}
