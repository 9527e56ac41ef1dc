package webui

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
	"quorumta/internal/goroutine"
	"quorumta/security/clientlimit"
)

// Options configures a Server. Fields without a comment are required.
type Options struct {
	Node string
	// Listen is the host:port to listen on. TLS may be nil only for a loopback address.
	Listen string
	TLS    *tls.Config
	Auth   *auth.Authenticator
	Keys   *auth.Keys
	// ClientFor returns an admin API client that acts as the given user.
	ClientFor func(name string, p api.Permissions) *api.Client
	// PeerURLs returns the web UI URLs of the other nodes, by node name.
	PeerURLs func() map[string]string
	// Sites returns each node's destinations, or only those that match name. The value is nil for a node that
	// does not respond before ctx is done.
	Sites func(ctx context.Context, name string) map[string]*api.Sites
	// IsStale, if not nil, reports whether the node may lack the latest state of a shard. It must not block.
	IsStale func() bool
	// UpdateForm calls Server.UpdateForm on another node.
	UpdateForm func(ctx context.Context, node string, u FormUpdate) (FormState, error)
	// BulkProgress fetches the progress of an action from the node that runs it. It returns nil if that node no longer
	// has it.
	BulkProgress func(ctx context.Context, node, id string) (*BulkProgress, error)
	// Preview replays recorded mail through a configuration and reports its progress to the callback.
	Preview func(context.Context, api.PreviewRequest, func(*api.PreviewPart) error) (*api.Preview, error)
	// SourcePositions returns a function that makes the positions in a node's message refer to the text of a configuration.
	SourcePositions func(text string) func(message string) string
	// Records receives denied actions, failed logins and reads from the cache. It may be nil.
	Records Recorder
	// Guard holds the limits shared with the node's other listeners. The zero value shares none.
	Guard clientlimit.Guard
	Log   *slog.Logger
}

// Recorder stores the events that do not pass through the admin API.
type Recorder interface {
	// RecordDenial adds an action for which the user lacks the role to the audit log. target may be "".
	RecordDenial(ctx context.Context, user, command, target, role string)
	// RecordRead adds a read that has no admin API request of its own to the audit log. query may be "".
	RecordRead(ctx context.Context, user, command, query string)
	// RecordFailedLogin adds a failed login to the rejection log.
	RecordFailedLogin(client, name, reason string)
	// BatchRecords returns a context whose requests share an audit record, and a function to call after the last one.
	BatchRecords(ctx context.Context) (batch context.Context, end func())
}

// Server serves the web UI.
type Server struct {
	o Options
	// assets serves the style sheet, script and icon.
	assets http.Handler
	pages  *http.ServeMux
	// routes holds the routes in pages by their patterns.
	routes map[string]route
	// templates is guarded by templatesMu.
	templates   map[audience]*templateSet
	templatesMu sync.Mutex
	// streams is a semaphore for live update streams.
	streams chan struct{}
	// perUser limits the streams of one user.
	perUser     *clientlimit.Limit
	cache       queryCache
	bulkJobs    bulkJobs
	submissions submissionLog
	previews    previewStore
	// configSlot is a semaphore for changes of the configuration.
	configSlot chan struct{}
	// unsentForms is a semaphore for the forms that arrive without a session.
	unsentForms chan struct{}
	// resendMu is held while a message is being resent.
	resendMu sync.Mutex
	// lifetime is canceled when Serve returns, which stops background work.
	lifetime context.Context
	cancel   context.CancelFunc
}

const (
	// The limits on live update streams, in total and per user.
	maxStreams        = 200
	maxStreamsPerUser = 50
	// MaxConnections limits the web UI's connections, so that its clients cannot use up the file descriptors
	// that mail needs.
	MaxConnections = 1000
)

// New parses the templates and returns a Server.
func New(o Options) (*Server, error) {
	s := &Server{
		o: o, routes: map[string]route{}, templates: map[audience]*templateSet{},
		streams: make(chan struct{}, maxStreams), perUser: clientlimit.NewLimit(maxStreamsPerUser), configSlot: make(chan struct{}, 1),
		submissions: submissionLog{byKey: map[string]*submission{}, completeSince: time.Now()}, unsentForms: make(chan struct{}, maxUnsentForms),
	}
	var err error
	s.assets, err = s.openTemplates(audience{})
	if err != nil {
		return nil, err
	}
	s.lifetime, s.cancel = context.WithCancel(context.Background())
	s.pages = s.authenticatedRoutes()
	return s, nil
}

// Run listens on the configured address, calls listening, and serves until ctx is done.
func (s *Server) Run(ctx context.Context, listening func()) error {
	l, err := net.Listen("tcp", s.o.Listen)
	if err != nil {
		return fmt.Errorf("cannot listen on the web UI address: %w", err)
	}
	listening()
	return s.Serve(ctx, l)
}

// Serve serves on l until ctx is done, and closes it.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	// One address may use half of the connections, which is enough for a NAT gateway or a proxy.
	l = clientlimit.Listen(l, clientlimit.Options{Name: "view", MaxTotal: MaxConnections, MaxPerClient: MaxConnections / 2, Guard: s.o.Guard})
	if s.o.TLS != nil {
		l = tls.NewListener(l, s.o.TLS)
	}
	h := &http.Server{
		Handler: s.Handler(), ReadHeaderTimeout: 10 * time.Second, ReadTimeout: 30 * time.Second, WriteTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
		MaxHeaderBytes: 32 << 10, HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: 20, MaxReceiveBufferPerConnection: 64 << 10, MaxReceiveBufferPerStream: 64 << 10,
		},
		ErrorLog:    slog.NewLogLogger(s.o.Log.Handler(), slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	var keys sync.WaitGroup
	syncCtx, stopSync := context.WithCancel(ctx)
	keys.Go(func() { s.o.Keys.Run(syncCtx) })
	defer keys.Wait()
	defer stopSync()
	defer s.cache.shutdown()
	defer s.bulkJobs.shutdown()
	defer s.cancel()
	serveErrs := make(chan error, 1)
	go func() { serveErrs <- h.Serve(l) }()
	select {
	case err := <-serveErrs:
		return fmt.Errorf("cannot serve the web UI: %w", err)
	case <-ctx.Done():
	}
	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if h.Shutdown(shutdownCtx) != nil {
		_ = h.Close()
	}
	if err := <-serveErrs; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// backgroundContext returns a context for work that outlives its request. It ends after the timeout or when
// the server stops.
func (s *Server) backgroundContext(v *pageRequest, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(v.Context()), timeout)
	stop := context.AfterFunc(s.lifetime, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// contentSecurityPolicy is the Content-Security-Policy. It allows only our own resources, and forbids framing.
const contentSecurityPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

// maxFormBytes limits a form, which may list the IDs of many messages. maxLoginBytes limits the form of a
// client that has not logged in.
const (
	maxFormBytes  = 1 << 20
	maxLoginBytes = 16 << 10
)

// limitBody wraps next to reject request bodies above the given size.
func limitBody(limit int64, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > limit {
			w.Header().Set("Connection", "close") // the rest of the body is not read
			http.Error(w, "the submitted form is too large", http.StatusRequestEntityTooLarge)
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, limit)
		next.ServeHTTP(w, r)
	})
}

// Handler returns the handler for the whole web UI, with security headers and cross-origin protection.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /look/", s.assets)
	mux.HandleFunc("GET /live", s.streamUpdates)
	mux.HandleFunc("GET /login", s.showLogin)
	mux.Handle("POST /login", limitBody(maxLoginBytes, http.HandlerFunc(s.login)))
	mux.HandleFunc("GET /login/openid", s.startOpenID)
	mux.HandleFunc("GET /login/openid/back", s.finishOpenID)
	mux.HandleFunc("GET /enter", s.loginByLink)
	mux.Handle("POST /resume", limitBody(maxLoginBytes, http.HandlerFunc(s.resumeSession)))
	mux.Handle("POST /resume/draft", limitBody(maxLoginBytes+maxFormBytes, draftReceiver{s.o.Auth, &s.previews}))
	mux.Handle("GET /session", sessionCheck{s.o.Auth})
	mux.HandleFunc("GET /leave", s.logout)
	for _, path := range []string{"/enter", "/leave", "/login/openid/back"} { // a link preview must not start or end a session
		mux.HandleFunc("HEAD "+path, s.showLogin)
	}
	mux.Handle("/", limitBody(maxFormBytes, s.pages))
	originCheck := http.NewCrossOriginProtection()
	originCheck.AddInsecureBypassPattern("POST /resume") // its token names the only origin that may post it
	originCheck.AddInsecureBypassPattern("POST /resume/draft")
	guarded := goroutine.RecoverHandler(func() *slog.Logger { return s.o.Log }, originCheck.Handler(mux))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", contentSecurityPolicy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		guarded.ServeHTTP(w, r)
	})
}

// authenticatedRoutes returns the routes that require a login, each with the users who may request it.
func (s *Server) authenticatedRoutes() *http.ServeMux {
	mux := http.NewServeMux()
	handle := func(pattern string, r route, h handler) {
		s.routes[pattern] = r
		mux.Handle(pattern, s.requireRole(h))
	}
	add := func(pattern string, r route, f pageFunc) { handle(pattern, r, s.pageHandler(f)) }
	action := func(path string, r route, show, submit pageFunc) {
		add("GET "+path, r, show)
		add("POST "+path, r, s.idempotentSubmit(show, submit))
	}
	viewers := route{role: auth.RoleViewer}
	operators := route{role: auth.RoleOperator}
	admins := route{role: auth.RoleAdmin}
	anyURL := func(*url.URL) bool { return true }
	teamViewers := viewers.limitedTo(anyURL)
	teamOperators := operators.limitedTo(anyURL)
	add("GET /{$}", viewers, s.overviewPage)
	add("GET /messages", teamViewers, s.messagesPage)
	handle("GET /messages.csv", teamViewers, s.exportCSV)
	add("GET /message/{id}", teamViewers, s.messagePage)
	action("/message/{id}/resend", teamOperators.named("queue resend"), s.previewResend, s.submitResend)
	add("GET /record/{kind}/{node}/{cursor}", teamViewers, s.rejectionPage)
	add("GET /dead-letters", teamViewers, s.deadLettersPage)
	action("/retained/{action}", teamOperators, s.previewRetainedAction, s.submitRetainedAction)
	add("GET /charts", viewers.limitedTo(isApplicationChart), s.chartsPage)
	add("GET /report", teamViewers, s.reportPage)
	handle("GET /report.csv", teamViewers, s.exportReport)
	add("GET /senders", viewers.limitedTo(isApplicationRanking), s.sendersPage)
	add("GET /clients", teamViewers, s.clientsPage)
	add("GET /audit", teamViewers, s.auditPage)
	add("GET /sites", viewers, s.sitesPage)
	add("GET /site/{name}", viewers, s.sitePage)
	add("GET /cluster", viewers, s.clusterPage)
	add("GET /config", admins, s.configPage)
	add("POST /config/try", admins.named("cluster config preview"), s.beginPreview)
	add("GET /config/try/{id}", admins, s.previewPage)
	add("POST /config/try/{id}", admins.named("cluster config push"), s.pushConfig)
	add("POST /config/confirm", admins.named("cluster config confirm"), s.confirmConfig)
	add("GET /config/version/{number}", admins, s.versionPage)
	add("POST /config/version/{number}", admins.named("cluster config back"), s.rollBackConfig)
	add("GET /apps", teamViewers, s.appsPage)
	add("GET /app/{name}", teamViewers, s.appPage)
	add("GET /app/{name}/suppressions", teamViewers, s.suppressionsPage)
	action("/app/{name}/pause", teamOperators.named("app pause"), s.previewPause, s.submitPause)
	action("/app/{name}/resume", teamOperators.named("app resume"), s.previewEndPause, s.submitEndPause)
	credentials := credentialPages{s}
	action("/app/{name}/credentials/add", teamOperators.named("app credential add"), credentials.previewAddCredential, credentials.submitAddCredential)
	action("/app/{name}/credentials/{id}/revoke", teamOperators.named("app credential revoke"),
		credentials.previewRevokeCredential, credentials.submitRevokeCredential)
	action("/app/{name}/lift", operators.named("suppression remove"), s.previewUnsuppress, s.submitUnsuppress)
	add("GET /act", teamOperators, s.chooseAction)
	action("/act/{act}", operators.limitedTo(isNotReroute), s.previewAction, s.submitAction)
	add("GET /done/{node}/{id}", teamOperators, s.progressPage)
	action("/site/{name}/reroute", operators.named("site reroute"), s.previewReroute, s.submitReroute)
	action("/site/{name}/{order}", operators, s.previewSuspension, s.submitSuspension)
	action("/of/{subject}/{name}/{order}", operators, s.previewSuspension, s.submitSuspension)
	add("GET /transcripts", operators, s.capturesPage)
	add("POST /transcripts", operators.named("transcript"), s.idempotentSubmit(s.capturesPage, s.startCapture))
	add("GET /transcript/{id}", operators, s.transcriptPage)
	add("POST /transcript/{id}/stop", operators.named("transcript --stop"), s.idempotentSubmit(s.transcriptPage, s.stopCapture))
	action("/node/{name}/stop", operators.named("cluster drain"), s.previewStop, s.stopNode)
	add("/", teamViewers, func(*pageRequest) (page, error) { return noSuchPage(), nil })
	return mux
}
