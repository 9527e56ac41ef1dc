package node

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

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/textfile"
	"quorumta/mail"
	"quorumta/mail/submission"
	"quorumta/node/compile"
	"quorumta/policy"
	"quorumta/policy/providers"
	"quorumta/queue"
	"quorumta/security/clientlimit"
	"quorumta/security/login"
	"quorumta/sendapi"
	"quorumta/sendapi/keys"
	"quorumta/smtp"
)

// apiListenerOptions holds the dependencies of the API port. All fields are required.
type apiListenerOptions struct {
	File    *config.File
	Node    *cluster.Node
	Queue   *queue.Queue
	Admin   *admin.Server
	Logins  *compile.Logins
	Connect func(listener string, client smtp.AuthenticatedConn) (net.Conn, error)
	// Env returns the networks of the current configuration.
	Env func() *policy.Env
	// Providers returns the current provider profiles.
	Providers func() *providers.Table
	// TLS returns the TLS configuration of a listener.
	TLS   func(*value.Listener) *tls.Config
	Guard clientlimit.Guard
	// Lockouts tracks the node's failed logins.
	Lockouts   *login.Lockout
	Log        *slog.Logger
	Meter      metric.Meter
	Tracer     trace.Tracer
	Propagator propagation.TextMapPropagator
	// OnKeyChecked, if not nil, is told whether the key that a client address has presented is valid.
	OnKeyChecked func(client string, valid bool)
}

// apiListener is the HTTP API listener. A nil apiListener is valid and means that the node has none.
//
// Submitted messages go through an in-process SMTP session, so the same policy applies to them.
type apiListener struct {
	o        apiListenerOptions
	server   *sendapi.Server
	keys     *keys.File
	listener net.Listener
	// requestLimit limits a client's concurrent requests, and bounded the connections.
	requestLimit    *clientlimit.Limit
	limitedListener *clientlimit.Listener
	// tls is nil for plain HTTP.
	tls *tls.Config
}

// apiSMTPListeners returns the in-process SMTP listener for API submissions, or nil if the API is disabled. Policy
// rules can match its name.
func apiSMTPListeners(f *config.File) []smtp.Listener {
	if f.API.Listen == "" {
		return nil
	}
	l := smtp.Listener{
		Name: f.API.Listener().Name, Address: inProcessPrefix, IsAPI: true, TLS: smtp.TLSOff, MaxHold: sendapi.MaxSendDelay,
		Submission: &smtp.Submission{Rules: submission.Rules{Domain: f.Hostname, HideClient: true, Remove: submission.BlindCopyFields()}},
		Options:    smtp.ListenerOptions{PerClient: math.MaxInt}, // the API port applies its own limits
	}
	if f.API.Senders != "" {
		l.Logins = []string{compile.ApplicationLoginPrefix}
	}
	return []smtp.Listener{l}
}

// openAPIListener opens the API port, or returns nil if none is configured. The cluster must not be running yet.
func openAPIListener(o apiListenerOptions) (*apiListener, error) {
	a := &o.File.API
	callHasAPIPort.Handle(o.Node, func(context.Context, struct{}) (bool, error) { return a.Listen != "", nil })
	if a.Listen == "" {
		return nil, nil
	}
	keyFile, err := keys.Open(a.Keys, o.Log)
	if err != nil {
		return nil, err
	}
	p := &apiListener{o: o, keys: keyFile, requestLimit: clientlimit.NewLimit(0)}
	if l := a.Listener(); l.TLSMode() != "off" {
		p.tls = o.TLS(l)
		if p.tls == nil {
			return nil, o.File.ErrorAt("api", "the API port needs a TLS certificate; configure one, or set api.tls to \"off\" if a proxy terminates TLS")
		}
	}
	s := sendapi.Options{
		Queue: o.Queue, Now: o.Queue.Now, Application: keyFile.Application, Applications: keyFile.Applications, Connect: p.connect, Search: p.scopedSearch(), DeliversWebhooks: (&webhookElection{node: o.Node}).shouldPost,
		Hostname: o.File.Hostname, MaxMessageBytes: int64(o.File.Limits.MessageSize), HistoryRetention: o.Queue.HistoryRetention, SuppressionTime: time.Duration(a.Suppress),
		ProviderProfiles: o.Providers, FailedLogins: o.Lockouts, Log: o.Log, Meter: o.Meter, SpoolDir: filepath.Join(o.File.DataDir, "spool"),
		KeyChecked: o.OnKeyChecked,
	}
	s.Acquire = p.requestLimit.Acquire
	s.Tracer = o.Tracer
	s.Propagator = o.Propagator
	s.KeyRefused = o.Admin.RecordRefusedKey
	if net := a.Webhooks.Allow; net != "" {
		s.Webhooks.Allowed = func(a netip.Addr) bool { return o.Env().InNetwork(a, net) }
	}
	if a.Webhooks.CA != "" {
		s.Webhooks.Roots, err = textfile.LoadRoots(a.Webhooks.CA)
		if err != nil {
			return nil, fmt.Errorf("api.webhooks.ca: %w", err)
		}
	}
	p.server, err = sendapi.New(s)
	if err != nil {
		return nil, err
	}
	p.listener, err = newSocketOpener(o.File)(a.Listen)
	if err != nil {
		return nil, fmt.Errorf("cannot listen on the API port: %w", err)
	}
	p.limitedListener = clientlimit.Listen(p.listener, clientlimit.Options{Name: "api", Guard: o.Guard})
	p.listener = p.limitedListener
	p.SetLimits(o.File)
	return p, nil
}

// SetLimits applies the connection, request and message size limits of f.
func (p *apiListener) SetLimits(f *config.File) {
	if p == nil {
		return
	}
	// Half of the total is enough for a busy application, or a load balancer in front of several.
	perClient := max(f.Limits.PerClient, f.Limits.Connections/2)
	p.requestLimit.Set(perClient)
	p.server.SetMaxMessageBytes(int64(f.Limits.MessageSize))
	if p.tls == nil { // all clients arrive through a proxy
		perClient = 0
	}
	// Allow extra connections, so that a client with too many requests can get an error response.
	p.limitedListener.SetLimits(f.Limits.Connections, perClient+perClient/2)
}

// SetKeyFile makes the port read its keys from another file. It ignores "".
func (p *apiListener) SetKeyFile(path string) {
	if p != nil && path != "" {
		p.keys.SetPath(path)
	}
}

// Applications returns the status of each application, sorted by name, or nil if there is no port.
func (p *apiListener) Applications() []api.Application {
	if p == nil {
		return nil
	}
	all := []api.Application{}
	counted := p.keys.Count()
	for _, name := range slices.Sorted(maps.Keys(counted)) {
		status := sendapi.DescribeApplication(p.o.Queue, name)
		status.Keys = counted[name]
		all = append(all, status)
	}
	return all
}

// suppressionChecker returns a function that reports whether an application has suppressed an address. It works on
// nodes without the API port.
func suppressionChecker(q *queue.Queue) func(application string, a mail.Address) bool {
	return func(application string, a mail.Address) bool { return sendapi.IsSuppressed(q, application, a) }
}

// connect opens an in-process SMTP session for an application.
func (p *apiListener) connect(c sendapi.Client) (net.Conn, error) {
	if p.o.File.API.Senders != "" {
		p.o.Logins.LoginByCertificate([]string{compile.ApplicationLoginPrefix}, c.Name)
	}
	return p.o.Connect(p.o.File.API.Listener().Name, smtp.AuthenticatedConn{
		Account: c.Name, Addr: c.Addr, Application: &smtp.APIClient{Application: c.Application, Fingerprint: c.Fingerprint, Resubmitted: c.Resubmitted, Span: c.Span, TLS: c.TLS},
	})
}

// scopedSearch returns a search function that is restricted to one application's messages. This relies on
// query terms being ANDed.
func (p *apiListener) scopedSearch() func(context.Context, string, api.SearchRequest) (*api.Search, error) {
	client := p.o.Admin.ClientFor("applications", api.Permissions{Role: string(control.RoleViewer)})
	return func(ctx context.Context, application string, q api.SearchRequest) (*api.Search, error) {
		q.Query = "api-key:" + application + " " + q.Query
		q.WithoutCopies = true
		found, err := client.Search(api.WithoutAudit(ctx), q) // applications poll for their own mail
		if err != nil && !errors.Is(err, api.ErrNoQuorum) {
			err = sendapi.InvalidArgument(err)
		}
		return found, err
	}
}

const (
	// HTTP timeouts. apiResponseTimeout is long because some requests wait for events or for a leader.
	apiHeaderTimeout   = 10 * time.Second
	apiBodyTimeout     = 5 * time.Minute
	apiResponseTimeout = 10 * time.Minute
	apiIdleTimeout     = 2 * time.Minute
	// apiShutdownTimeout is how long open requests may take when the node stops.
	apiShutdownTimeout = 5 * time.Second
)

// Run serves the API and posts webhooks until ctx ends.
func (p *apiListener) Run(ctx context.Context) error {
	if p == nil {
		<-ctx.Done()
		return nil
	}
	webhookCtx, stop := context.WithCancel(ctx)
	done := make(chan error, 2)
	go func() { done <- p.server.Run(webhookCtx) }()
	httpServer := &http.Server{
		Handler: p.server.Handler(), TLSConfig: p.tls, ReadHeaderTimeout: apiHeaderTimeout, ReadTimeout: apiBodyTimeout, WriteTimeout: apiResponseTimeout,
		IdleTimeout: apiIdleTimeout, MaxHeaderBytes: 64 << 10, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerConnection: 256 << 10, MaxReceiveBufferPerStream: 256 << 10}, ErrorLog: slog.NewLogLogger(p.o.Log.Handler(), slog.LevelDebug),
	}
	httpServer.RegisterOnShutdown(p.server.Close)
	go func() {
		if p.tls == nil {
			done <- httpServer.Serve(p.listener)
			return
		}
		done <- httpServer.ServeTLS(p.listener, "", "")
	}()
	var err error
	runningGoroutines := 2
	select {
	case <-ctx.Done():
	case err = <-done:
		runningGoroutines--
	}
	stop()
	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), apiShutdownTimeout)
	defer cancel()
	if httpServer.Shutdown(shutdownCtx) != nil {
		_ = httpServer.Close()
	}
	for range runningGoroutines {
		err = errors.Join(err, <-done)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}
