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
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/internal/admin"
	"quorumta/internal/admin/api"
	adminapi "quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/internal/config/value"
	"quorumta/internal/policy"
	"quorumta/internal/policy/providers"
	"quorumta/internal/policy/submission"
	"quorumta/internal/security/clientlimit"
	"quorumta/internal/security/login/lockout"
	"quorumta/internal/sendapi"
	"quorumta/internal/sendapi/keys"
	"quorumta/internal/system/textfile"
	"quorumta/mail"
	"quorumta/node/rules"
	"quorumta/node/sockets"
	"quorumta/queue"
	"quorumta/smtp"
	"quorumta/smtp/caller"
)

// Options holds the dependencies of the API port. All fields are required.
type Options struct {
	File    *config.File
	Node    *cluster.Node
	Queue   *queue.Queue
	Admin   *admin.Server
	Logins  *rules.Logins
	Connect func(listener string, client caller.AuthenticatedConn) (net.Conn, error)
	// Env returns the networks of the current configuration.
	Env func() *policy.Env
	// Known returns the current provider profiles.
	Known func() *providers.Table
	// TLS returns the TLS configuration of a listener.
	TLS   func(*value.Listener) *tls.Config
	Guard clientlimit.Guard
	// Guesses tracks the node's failed logins.
	Guesses    *lockout.Table
	Log        *slog.Logger
	Meter      metric.Meter
	Tracer     trace.Tracer
	Propagator propagation.TextMapPropagator
	// KeyChecked, if not nil, is told whether the key that a client address has presented is valid.
	KeyChecked func(client string, valid bool)
}

// Port is the HTTP API listener. A nil Port is valid and means that the node has none.
type Port struct {
	o        Options
	server   *sendapi.Server
	keys     *keys.File
	listener net.Listener
	// requests limits a client's concurrent requests, and bounded the connections.
	requests *clientlimit.Limit
	bounded  *clientlimit.Listener
	// tls is nil for plain HTTP.
	tls *tls.Config
}

// Listener returns the in-process SMTP listener for API submissions, or nil if the API is disabled. Policy
// rules can match its name.
func Listener(f *config.File) []smtp.Listener {
	if f.API.Listen == "" {
		return nil
	}
	l := smtp.Listener{
		Name: f.API.Listener().Name, Address: sockets.Inside, TLS: smtp.TLSOff, Hold: sendapi.MaxSendDelay,
		Submission: &smtp.Submission{Rules: submission.Rules{Domain: f.Hostname, HideClient: true, Remove: submission.BlindCopyFields()}},
		Own:        smtp.ListenerOptions{PerClient: math.MaxInt}, // the API port applies its own limits
	}
	if f.API.Senders != "" {
		l.Logins = []string{rules.Applications}
	}
	return []smtp.Listener{l}
}

// Open opens the API port, or returns nil if none is configured. The cluster must not be running yet.
func Open(o Options) (*Port, error) {
	a := &o.File.API
	callPort.Handle(o.Node, func(context.Context, struct{}) (bool, error) { return a.Listen != "", nil })
	if a.Listen == "" {
		return nil, nil
	}
	keyFile, err := keys.Open(a.Keys, o.Log)
	if err != nil {
		return nil, err
	}
	p := &Port{o: o, keys: keyFile, requests: clientlimit.NewLimit(0)}
	if l := a.Listener(); l.TLSMode() != "off" {
		if p.tls = o.TLS(l); p.tls == nil {
			return nil, o.File.ErrorAt("api", "the API port needs a TLS certificate; configure one, or set api.tls to \"off\" if a proxy terminates TLS")
		}
	}
	s := sendapi.Options{
		Queue: o.Queue, Now: o.Queue.Time, Application: keyFile.Application, Applications: keyFile.Applications, Connect: p.connect, Search: p.scopedSearch(), DeliversWebhooks: (&election{node: o.Node}).shouldPost,
		Hostname: o.File.Hostname, MaxMessage: int64(o.File.Limits.Message), History: o.Queue.HistoryPeriod, Suppress: time.Duration(a.Suppress),
		ProviderProfiles: o.Known, FailedLogins: o.Guesses, Log: o.Log, Meter: o.Meter, Spool: filepath.Join(o.File.Data, "spool"),
		KeyChecked: o.KeyChecked,
	}
	s.Acquire, s.Tracer, s.Propagator = p.requests.Acquire, o.Tracer, o.Propagator
	s.KeyRefused = o.Admin.RecordRefusedKey
	if net := a.Webhooks.Allow; net != "" {
		s.Webhooks.Allowed = func(a netip.Addr) bool { return o.Env().In(a, net) }
	}
	if a.Webhooks.CA != "" {
		if s.Webhooks.Roots, err = textfile.Roots(a.Webhooks.CA); err != nil {
			return nil, fmt.Errorf("api.webhooks.ca: %w", err)
		}
	}
	if p.server, err = sendapi.New(s); err != nil {
		return nil, err
	}
	if p.listener, err = sockets.Opener(o.File)(a.Listen); err != nil {
		return nil, fmt.Errorf("cannot listen on the API port: %w", err)
	}
	p.bounded = clientlimit.Listen(p.listener, clientlimit.Options{Name: "api", Guard: o.Guard})
	p.listener = p.bounded
	p.SetLimits(o.File)
	return p, nil
}

// SetLimits applies the connection, request and message size limits of f.
func (p *Port) SetLimits(f *config.File) {
	if p == nil {
		return
	}
	// Half of the total is enough for a busy application, or a load balancer in front of several.
	each := max(f.Limits.PerClient, f.Limits.Connections/2)
	p.requests.Set(each)
	p.server.SetMaxMessage(int64(f.Limits.Message))
	if p.tls == nil { // all clients arrive through a proxy
		each = 0
	}
	// Allow extra connections, so that a client with too many requests can get an error response.
	p.bounded.SetLimits(f.Limits.Connections, each+each/2)
}

// SetKeyFile makes the port read its keys from another file. It ignores "".
func (p *Port) SetKeyFile(path string) {
	if p != nil && path != "" {
		p.keys.SetPath(path)
	}
}

// About returns the status of each application, sorted by name, or nil if there is no port.
func (p *Port) About() []adminapi.Application {
	if p == nil {
		return nil
	}
	all := []adminapi.Application{}
	counted := p.keys.Count()
	for _, name := range slices.Sorted(maps.Keys(counted)) {
		one := p.server.DescribeApplication(name)
		one.Keys = counted[name]
		all = append(all, one)
	}
	return all
}

// Suppressed returns a function that reports whether an application has suppressed an address. It works on
// nodes without the API port.
func Suppressed(q *queue.Queue) func(application string, a mail.Address) bool {
	return func(application string, a mail.Address) bool { return sendapi.IsSuppressed(q, application, a) }
}

// connect opens an in-process SMTP session for an application.
func (p *Port) connect(c sendapi.Client) (net.Conn, error) {
	if p.o.File.API.Senders != "" {
		p.o.Logins.Certified([]string{rules.Applications}, c.Name)
	}
	return p.o.Connect(p.o.File.API.Listener().Name, caller.AuthenticatedConn{
		Account: c.Name, Addr: c.Addr, Application: &caller.Application{Application: c.Application, Fingerprint: c.Fingerprint, Resubmitted: c.Resubmitted, Span: c.Span, TLS: c.TLS},
	})
}

// scopedSearch returns a search function that is restricted to one application's messages. This relies on
// query terms being ANDed.
func (p *Port) scopedSearch() func(context.Context, string, adminapi.SearchRequest) (*adminapi.Search, error) {
	client := p.o.Admin.ClientFor("applications", api.Permissions{Role: string(control.RoleViewer)})
	return func(ctx context.Context, application string, q adminapi.SearchRequest) (*adminapi.Search, error) {
		q.Query = "app:" + application + " " + q.Query
		q.WithoutCopies = true
		found, err := client.Search(adminapi.WithoutAudit(ctx), q) // applications poll for their own mail
		if err != nil && !errors.Is(err, adminapi.ErrNoQuorum) {
			err = sendapi.Invalid(err)
		}
		return found, err
	}
}

const (
	// HTTP timeouts. responseTimeout is long because some requests wait for events or for a leader.
	headerTimeout   = 10 * time.Second
	bodyTimeout     = 5 * time.Minute
	responseTimeout = 10 * time.Minute
	idleTimeout     = 2 * time.Minute
	// shutdownTimeout is how long open requests may take when the node stops.
	shutdownTimeout = 5 * time.Second
)

// Run serves the API and posts webhooks until ctx ends.
func (p *Port) Run(ctx context.Context) error {
	if p == nil {
		<-ctx.Done()
		return nil
	}
	webhookCtx, stop := context.WithCancel(ctx)
	ended := make(chan error, 2)
	go func() { ended <- p.server.Run(webhookCtx) }()
	h := &http.Server{
		Handler: p.server.Handler(), TLSConfig: p.tls, ReadHeaderTimeout: headerTimeout, ReadTimeout: bodyTimeout, WriteTimeout: responseTimeout,
		IdleTimeout: idleTimeout, MaxHeaderBytes: 64 << 10, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerConnection: 256 << 10, MaxReceiveBufferPerStream: 256 << 10}, ErrorLog: slog.NewLogLogger(p.o.Log.Handler(), slog.LevelDebug),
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
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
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
