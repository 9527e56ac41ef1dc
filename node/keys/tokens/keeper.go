package tokens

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

	"quorumta/cluster"
	"quorumta/delivery/oauth"
	"quorumta/internal/admin/api"
)

const (
	// mostWait is how long a connection waits for a token that is on its way.
	mostWait = 15 * time.Second
	// replaceGap is how long a token that has replaced a rejected one is not replaced for the same
	// reason: it is the login that is wrong then.
	replaceGap = 5 * time.Minute
)

// Options say what a keeper works with.
type Options struct {
	Cluster *cluster.Node
	// Name is this node's; Alive reports whether another one answers.
	Name  string
	Alive func(node string) bool
	// Dir has refresh tokens until the cluster has them.
	Dir string
	// Now is the time as the cluster agrees on it.
	Now func() time.Time
	// Transport makes the requests; nil means the network.
	Transport http.RoundTripper
	Log       *slog.Logger
	Meter     metric.Meter
}

// Keeper has the tokens of a node. Its methods are safe for concurrent use.
type Keeper struct {
	o Options
	// process tells this run of the node from earlier ones.
	process  string
	requests metric.Int64Counter
	changed  chan struct{} // sent to when clients has changed

	mu      sync.Mutex // guards clients
	clients map[string]*client
}

// New makes a keeper without clients.
func New(o Options) (*Keeper, error) {
	k := &Keeper{o: o, process: rand.Text(), changed: make(chan struct{}, 1)}
	var errs [4]error
	var left, failing metric.Int64ObservableGauge
	k.requests, errs[0] = o.Meter.Int64Counter("quorumta_delivery_oauth_requests",
		metric.WithDescription("OAuth token requests made by this node. The result is granted or failed; by token, result"))
	left, errs[1] = o.Meter.Int64ObservableGauge("quorumta_delivery_oauth_token_expiry", metric.WithUnit("s"),
		metric.WithDescription("Time until an OAuth token expires, or 0 if there is no token; by token"))
	failing, errs[2] = o.Meter.Int64ObservableGauge("quorumta_delivery_oauth_failing",
		metric.WithDescription("1 while an OAuth token cannot be renewed; by token"))
	_, errs[3] = o.Meter.RegisterCallback(func(_ context.Context, to metric.Observer) error {
		for _, t := range k.List() {
			which := metric.WithAttributes(attribute.String("token", t.Name))
			to.ObserveInt64(left, int64(max(0, t.Expires.Sub(o.Now())).Seconds()), which)
			to.ObserveInt64(failing, int64(min(len(t.Error), 1)), which)
		}
		return nil
	}, left, failing)
	return k, errors.Join(errs[:]...)
}

// Want changes for which clients there are to be tokens, by name. Those whose last request has
// failed try again at once: the operator may have mended something.
func (k *Keeper) Want(wanted map[string]oauth.Client) {
	k.mu.Lock()
	defer k.mu.Unlock()
	clients := map[string]*client{}
	for name, settings := range wanted {
		c := k.clients[name]
		if c == nil || c.settings != settings {
			c = newClient(k, name, settings)
		}
		if k.clients != nil { // a start is no reason: a node that restarts again and again would never pause
			c.update(func(s *status) { s.retry = true })
			signal(c.wake)
		}
		clients[name] = c
	}
	k.clients = clients
	signal(k.changed)
}

// Run keeps the tokens fresh until ctx ends. The cluster must run until it returns.
func (k *Keeper) Run(ctx context.Context) error {
	var all sync.WaitGroup
	defer all.Wait()
	running := map[*client]context.CancelFunc{}
	for {
		wanted := k.all()
		for c, stop := range running {
			if wanted[c.name] != c {
				stop()
				delete(running, c)
			}
		}
		for _, c := range wanted {
			if running[c] == nil {
				own, stop := context.WithCancel(ctx)
				running[c] = stop
				all.Go(func() { c.run(own) })
			}
		}
		select {
		case <-k.changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// Token implements site.Tokens.
func (k *Keeper) Token(ctx context.Context, name string) (string, error) {
	c := k.all()[name]
	if c == nil {
		return "", errors.New("the OAuth credentials have been removed from the configuration")
	}
	s := c.await(ctx, func(s *status) bool {
		// Close to its end a token may be over by another clock, and the next one is on its way.
		margin := min(time.Minute, s.Expires.Sub(s.Requested)/4)
		return k.o.Now().Add(margin).Before(s.Expires) || s.Error != "" || s.unreadable != nil
	})
	switch {
	case k.o.Now().Before(s.Expires):
		return s.Access, nil
	case s.problem() != "":
		return "", errors.New(s.problem())
	}
	return "", fmt.Errorf("no token was obtained within %v", mostWait)
}

// Replace implements site.Tokens.
func (k *Keeper) Replace(ctx context.Context, name, rejected string) (string, bool) {
	c := k.all()[name]
	if c == nil {
		return "", false
	}
	var old status
	c.update(func(s *status) {
		if s.Access == rejected && (!s.Replacement || k.o.Now().Sub(s.Requested) >= replaceGap) {
			s.rejected = s.Serial
		}
		old = *s
	})
	signal(c.wake)
	s := c.await(ctx, func(s *status) bool { return s.Serial != old.Serial || s.rejected != s.Serial || s.Error != "" })
	return s.Access, s.Access != "" && s.Access != rejected
}

// List tells of each token how long it lasts, and why it is not renewed.
func (k *Keeper) List() (list []api.OAuthToken) {
	clients := k.all()
	for _, name := range slices.Sorted(maps.Keys(clients)) {
		s, _ := clients[name].read()
		list = append(list, api.OAuthToken{Name: name, Expires: api.Time{Time: s.Expires}, Error: s.problem()})
	}
	return list
}

// all are the clients; the map is not changed.
func (k *Keeper) all() map[string]*client {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.clients
}

// signal sends to a channel unless it is full.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
