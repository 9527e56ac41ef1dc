package applications

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster"
	"quorumta/internal/admin"
	adminapi "quorumta/internal/admin/api"
	"quorumta/internal/api"
	"quorumta/internal/api/keys"
	"quorumta/internal/config"
	"quorumta/internal/policy"
	"quorumta/internal/policy/providers"
	"quorumta/internal/policy/submission"
	"quorumta/internal/security/clientlimit"
	"quorumta/internal/security/login/lockout"
	"quorumta/internal/system/textfile"
	"quorumta/node/rules"
	"quorumta/node/sockets"
	"quorumta/queue"
	"quorumta/queue/call"
	"quorumta/smtp"
	"quorumta/smtp/caller"
)

// Options are the parts of a node that the port works with. All are needed.
type Options struct {
	File    *config.File
	Node    *cluster.Node
	Queue   *queue.Queue
	Admin   *admin.Server
	Logins  *rules.Logins
	Connect func(listener string, who caller.Known) (net.Conn, error)
	// Env has the nets of the file, as that is read now.
	Env func() *policy.Env
	// Known is the table of known sites, as it is now.
	Known func() *providers.Table
	// TLS is what a listener shows.
	TLS   func(*config.Listener) *tls.Config
	Guard clientlimit.Guard
	// Guesses are the wrong passwords that the node knows of.
	Guesses *lockout.Table
	Log     *slog.Logger
	Meter   metric.Meter
}

// Port is where applications come in. The nil Port is that of a node without one.
type Port struct {
	o        Options
	server   *api.Server
	keys     *keys.File
	listener net.Listener
	// requests bounds those that a client has under way, and bounded the connections.
	requests *clientlimit.Limit
	bounded  *clientlimit.Listener
	// tls is nil where the port speaks in the clear.
	tls *tls.Config
}

// Listener is the relay's own listener for what applications hand in, if there are any: rules know
// it by its name. Nobody comes to it by a socket.
func Listener(f *config.File) []smtp.Listener {
	if f.API.Listen == "" {
		return nil
	}
	l := smtp.Listener{
		Name: f.API.Listener().Name, Address: sockets.Inside, TLS: smtp.TLSOff, Hold: api.LongestWait,
		Submission: &smtp.Submission{Rules: submission.Rules{Domain: f.Hostname, HideClient: true, Remove: []string{"Bcc", "Resent-Bcc"}}},
		Own:        smtp.ListenerOptions{PerClient: math.MaxInt}, // all come from this process, and the port bounds them
	}
	if f.API.Senders != "" {
		l.Logins = []string{rules.Applications}
	}
	return []smtp.Listener{l}
}

// Open opens the port; nil where the file has none. It is called before the node's cluster runs.
func Open(o Options) (*Port, error) {
	a := &o.File.API
	o.Node.Handle(callPort, call.HandlerOf(func(context.Context, struct{}) (bool, error) { return a.Listen != "", nil }))
	if a.Listen == "" {
		return nil, nil
	}
	keyFile, err := keys.Open(a.Keys, o.Log)
	if err != nil {
		return nil, err
	}
	p := &Port{o: o, keys: keyFile, requests: clientlimit.NewLimit(0)}
	if l := a.Listener(); l.Security() != "off" {
		if p.tls = o.TLS(l); p.tls == nil {
			return nil, o.File.Fault("api", "the API port needs a TLS certificate; configure one, or set tls: off if a proxy terminates TLS")
		}
	}
	s := api.Options{
		Queue: o.Queue, Now: o.Queue.Time, Application: keyFile.Application, Applications: keyFile.Applications, Connect: p.connect, Search: p.search(), Poster: (&election{node: o.Node}).posts,
		Hostname: o.File.Hostname, MaxMessage: int64(o.File.Limits.Message), History: time.Duration(o.File.Keep.History), Suppress: time.Duration(a.Suppress),
		Known: o.Known, Guesses: o.Guesses, Log: o.Log, Meter: o.Meter, Spool: filepath.Join(o.File.Data, "spool"),
	}
	s.Enter = p.requests.Enter
	if net := a.Webhooks.Allow; net != "" {
		s.Webhooks.Allowed = func(a netip.Addr) bool { return o.Env().In(a, net) }
	}
	if a.Webhooks.CA != "" {
		if s.Webhooks.Roots, err = textfile.Roots(a.Webhooks.CA); err != nil {
			return nil, fmt.Errorf("api.webhooks.ca: %w", err)
		}
	}
	if p.server, err = api.New(s); err != nil {
		return nil, err
	}
	if p.listener, err = sockets.Opener(o.File)(a.Listen); err != nil {
		return nil, fmt.Errorf("listen on the API port: %w", err)
	}
	p.bounded = clientlimit.Listen(p.listener, clientlimit.Options{Name: "api", Guard: o.Guard})
	p.listener = p.bounded
	p.SetLimits(o.File)
	return p, nil
}

// SetLimits takes over the limits of a file, from now on.
func (p *Port) SetLimits(f *config.File) {
	if p == nil {
		return
	}
	// Half of all is enough for a busy application, or for a balancer that speaks for several.
	each := max(f.Limits.PerClient, f.Limits.Connections/2)
	p.requests.Set(each)
	p.server.SetMaxMessage(int64(f.Limits.Message))
	if p.tls == nil { // a proxy speaks for all clients
		each = 0
	}
	// Who has too many requests under way is told so, for which he needs more connections.
	p.bounded.Bound(f.Limits.Connections, each+each/2)
}

// About is what is known of each application, by name; nil where there is no port.
func (p *Port) About() []adminapi.Application {
	if p == nil {
		return nil
	}
	all := []adminapi.Application{}
	counted := p.keys.Count()
	for _, name := range slices.Sorted(maps.Keys(counted)) {
		one := p.server.About(name)
		one.Keys = counted[name]
		all = append(all, one)
	}
	return all
}

// Unsuppress makes the function by which people end a suppression. It needs no port at this node.
func Unsuppress(q *queue.Queue) func(ctx context.Context, application, address, by string) error {
	return func(ctx context.Context, application, address, by string) error {
		return api.EndSuppression(ctx, q, application, address, by)
	}
}

// connect begins a session for an application.
func (p *Port) connect(c api.Client) (net.Conn, error) {
	if p.o.File.API.Senders != "" {
		p.o.Logins.Certified([]string{rules.Applications}, c.Name)
	}
	return p.o.Connect(p.o.File.API.Listener().Name, caller.Known{
		Account: c.Name, Addr: c.Addr, Application: &caller.Application{Application: c.Application, Fingerprint: c.Fingerprint, Resubmitted: c.Resubmitted},
	})
}

// search finds messages of an application alone: the words of a query are joined by "and".
func (p *Port) search() func(context.Context, string, adminapi.SearchRequest) (*adminapi.Search, error) {
	client := p.o.Admin.As("applications", cluster.Look)
	return func(ctx context.Context, application string, q adminapi.SearchRequest) (*adminapi.Search, error) {
		q.Query = "app:" + application + " " + q.Query
		found, err := client.Search(ctx, q)
		if err != nil && !errors.Is(err, adminapi.ErrNoMajority) {
			err = api.Invalid(err)
		}
		return found, err
	}
}

const (
	// headTime and bodyTime are how long a request may take to come, and answerTime an answer
	// to go: some wait for events, or for a leader.
	headTime   = 10 * time.Second
	bodyTime   = 5 * time.Minute
	answerTime = 10 * time.Minute
	idleTime   = 2 * time.Minute
	// goodbyeTime is for requests that are open when the node ends.
	goodbyeTime = 5 * time.Second
)

// Run answers applications, and posts events to them, until ctx ends.
func (p *Port) Run(ctx context.Context) error {
	if p == nil {
		<-ctx.Done()
		return nil
	}
	posting, stop := context.WithCancel(ctx)
	ended := make(chan error, 2)
	go func() { ended <- p.server.Run(posting) }()
	h := &http.Server{
		Handler: p.server.Handler(), TLSConfig: p.tls, ReadHeaderTimeout: headTime, ReadTimeout: bodyTime, WriteTimeout: answerTime,
		IdleTimeout: idleTime, MaxHeaderBytes: 64 << 10, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerConnection: 256 << 10, MaxReceiveBufferPerStream: 256 << 10}, ErrorLog: slog.NewLogLogger(p.o.Log.Handler(), slog.LevelDebug),
	}
	h.RegisterOnShutdown(p.server.Close)
	go func() {
		if p.tls == nil {
			ended <- h.Serve(p.listener)
			return
		}
		ended <- h.ServeTLS(p.listener, "", "")
	}()
	var err error
	left := 2
	select {
	case <-ctx.Done():
	case err = <-ended:
		left--
	}
	stop()
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), goodbyeTime)
	defer cancel()
	if h.Shutdown(closing) != nil {
		_ = h.Close()
	}
	for range left {
		err = errors.Join(err, <-ended)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}
