package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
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
	"quorumta/admin/rejectlog"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/textfile"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
	"quorumta/policy/providers"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/fallback"
	"quorumta/security/clientlimit"
	"quorumta/security/credential"
	"quorumta/security/login"
	"quorumta/sendapi"
	"quorumta/sendapi/keys"
	"quorumta/smtp"
	"quorumta/toolchain/compile"
)

// apiListenerOptions holds the dependencies of the API port. All fields are required.
type apiListenerOptions struct {
	File     *config.File
	Node     *cluster.Node
	Queue    *queue.Queue
	Fallback *fallback.Queue
	Admin    *admin.Server
	Logins   *compile.Logins
	Connect  func(listener string, client smtp.AuthenticatedConn) (net.Conn, error)
	// Credentials verifies the applications' credentials, and Entries returns their current entries.
	Credentials *credential.Store
	Entries     func() *applications.Set
	// Env returns the networks of the current configuration.
	Env func() *policy.Env
	// Config returns the running configuration.
	Config func() *config.File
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
	// AwaitPolicy, if not nil, is that of sendapi.Options.
	AwaitPolicy func() bool
	// OnKeyChecked, if not nil, is told whether the key that a client address has presented is valid.
	OnKeyChecked func(client string, valid bool)
	// OnKeyUsed is the OnUse of keys.File.
	OnKeyUsed func(id string)
	// Discards records the recipients of a request all of which are suppressed.
	Discards *rejectlog.Log
	// IsSilent, if not nil, reports whether the node must post no webhooks.
	IsSilent func() bool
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
	keyFile.OnUse = o.OnKeyUsed
	p := &apiListener{o: o, keys: keyFile, requestLimit: clientlimit.NewLimit(0)}
	if l := a.Listener(); l.TLSMode() != "off" {
		p.tls = o.TLS(l)
		if p.tls == nil {
			return nil, o.File.ErrorAt("api", "the API port needs a TLS certificate; configure one, or set api.tls to \"off\" if a proxy terminates TLS")
		}
	}
	s := sendapi.Options{
		Queue: o.Queue, Now: o.Queue.Now, Application: keyFile.Application, Credentials: o.Credentials, Entries: o.Entries,
		Applications: func() []string { return slices.Sorted(maps.Keys(p.countKeys())) }, Connect: p.connect,
		OnSuppressed: p.recordSuppressed, Search: p.scopedSearch(), DeliversWebhooks: (&webhookElection{node: o.Node, isSilent: o.IsSilent}).shouldPost,
		Hostname: o.File.Hostname, MaxMessageBytes: int64(o.File.Limits.MessageSize),
		HistoryRetention: o.Queue.HistoryRetention, SuppressionTime: time.Duration(a.Suppress),
		ProviderProfiles: o.Providers, FailedLogins: o.Lockouts, Log: o.Log, Meter: o.Meter, SpoolDir: filepath.Join(o.File.DataDir, "spool"),
		KeyChecked: o.OnKeyChecked, AwaitPolicy: o.AwaitPolicy,
	}
	s.Acquire = p.requestLimit.Acquire
	s.HidesSandbox = func(proxy netip.Addr) bool { return o.Config().ApplicationSet().HidesSandbox(proxy) }
	s.Fallback = o.Fallback
	s.Tracer = o.Tracer
	s.Propagator = o.Propagator
	s.KeyRefused = o.Admin.Auditor.RecordRefusedKey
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

// SetKeyFile makes the port read its keys from the file that f names, if any. It ignores an f without the port.
func (p *apiListener) SetKeyFile(f *config.File) {
	if p != nil && f.API.Listen != "" {
		p.keys.SetPath(f.API.Keys)
	}
}

// countKeys returns the number of keys and credentials with which each application can use the port.
func (p *apiListener) countKeys() map[string]int {
	counts := p.keys.Count()
	for application, count := range p.o.Credentials.CountUsable() {
		counts[application] += count
	}
	return counts
}

// Applications returns the status of each application, sorted by name, or nil if there is no port.
func (p *apiListener) Applications() []api.Application {
	if p == nil {
		return nil
	}
	all := []api.Application{}
	counted := p.countKeys()
	for _, name := range slices.Sorted(maps.Keys(counted)) {
		status := sendapi.DescribeApplication(p.o.Queue, name)
		status.Keys = counted[name]
		all = append(all, status)
	}
	return all
}

// WebhookAttempts returns this node's recent requests to an application's webhooks.
func (p *apiListener) WebhookAttempts(application string) []api.WebhookAttempt {
	if p == nil {
		return nil
	}
	return p.server.WebhookAttempts(application)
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
	account := c.Name
	if c.Credential.ID != "" {
		account = applications.CredentialLogin(c.Name)
	}
	return p.o.Connect(p.o.File.API.Listener().Name, smtp.AuthenticatedConn{
		Account: account, Addr: c.Addr, Application: &smtp.APIClient{
			Application: c.Application, Credential: c.Credential, Fingerprint: c.Fingerprint, Resubmitted: c.Resubmitted,
			Recipients: c.Recipients, Suppressed: c.Suppressed, Span: c.Span, TLS: c.TLS, OnLimited: c.OnLimited,
		},
	})
}

// recipientsPerDiscard limits the size of a record in the log of discards.
const recipientsPerDiscard = 20

// recordSuppressed records the recipients of a request that has sent nothing, because all of them are suppressed.
func (p *apiListener) recordSuppressed(c sendapi.Client, from mail.Address) {
	for recipients := range slices.Chunk(c.Suppressed, recipientsPerDiscard) {
		d := rejectlog.Rejection{
			Stage: "rcpt", Rule: event.SuppressionRule, From: from.String(),
			Client: c.Addr.String(), Login: c.Name, App: c.Name, Listener: p.o.File.API.Listener().Name,
		}
		for _, to := range recipients {
			d.To = append(d.To, to.String())
		}
		p.o.Discards.Add(d)
	}
}

// scopedSearch returns a search function that is restricted to one application's messages. This relies on
// query terms being ANDed.
func (p *apiListener) scopedSearch() func(context.Context, string, api.SearchRequest) (*api.Search, error) {
	client := p.o.Admin.ClientFor("applications", api.Permissions{Role: string(control.RoleViewer)})
	return func(ctx context.Context, application string, q api.SearchRequest) (*api.Search, error) {
		q.Query = "api-key:" + application + " " + q.Query
		q.WithoutCopies = true
		found, err := client.Call(api.WithoutAudit(ctx), api.ProcMessageSearch, q) // applications poll for their own mail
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
		IdleTimeout: apiIdleTimeout, MaxHeaderBytes: 64 << 10,
		HTTP2:    &http.HTTP2Config{MaxReceiveBufferPerConnection: 256 << 10, MaxReceiveBufferPerStream: 256 << 10},
		ErrorLog: slog.NewLogLogger(p.o.Log.Handler(), slog.LevelDebug),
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
