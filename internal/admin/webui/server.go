package webui

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/access"
	"quorumta/internal/admin/webui/templates"
	"quorumta/internal/security/clientlimit"
	"quorumta/internal/system/panics"
)

// Options says what is shown, where and to whom. Fields without a comment are needed.
type Options struct {
	Node string
	// Listen is host:port, TLS its configuration; nil is for a loopback address alone.
	Listen string
	TLS    *tls.Config
	Door   *access.Door
	Keys   *access.Keys
	// As is the admin API as somebody with a role may use it.
	As func(name, role string) *api.Client
	// Elsewhere are the addresses of the view at other nodes, by their names.
	Elsewhere func() map[string]string
	// Sites are what each node knows of sites, or of the one with the name; nil for a node that
	// does not answer before ctx ends.
	Sites func(ctx context.Context, name string) map[string]*api.Sites
	// Apps are the applications that send mail by HTTP; nil: none can.
	Apps func(ctx context.Context) []api.Application
	// Unsuppress has an address get mail of an application again, and records by whom.
	Unsuppress func(ctx context.Context, application, address, by string) error
	// Work asks another node how far an act is that was begun there; nil: it has forgotten it.
	Work func(ctx context.Context, node, id string) (*Work, error)
	// Forecast plays the mail on record through a configuration, and tells how far it is meanwhile.
	Forecast func(context.Context, api.ForecastRequest, func(*api.ForecastPart) error) (*api.Forecast, error)
	// Guard is what the port has in common with others; the zero Guard: nothing.
	Guard clientlimit.Guard
	Log   *slog.Logger
}

// Server serves the view.
type Server struct {
	o     Options
	book  *templates.Book
	pages *http.ServeMux
	// streams are places for those that follow changes.
	streams chan struct{}
	// each bounds those of one person.
	each      *clientlimit.Limit
	slow      slow
	works     works
	forecasts forecasts
	// resending is held while a message is sent again.
	resending sync.Mutex
	// over ends with Serve, and what goes on without its page with it.
	over context.Context
	end  context.CancelFunc
}

const (
	// mostStreams is how many pages are kept up to date at once, and ofPerson how many of one person.
	mostStreams = 200
	ofPerson    = 50
	// MostConnections leaves the process's files to mail, whoever comes here.
	MostConnections = 1000
)

// New makes a server.
func New(o Options) (*Server, error) {
	book, err := templates.Open()
	if err != nil {
		return nil, err
	}
	s := &Server{o: o, book: book, streams: make(chan struct{}, mostStreams), each: clientlimit.NewLimit(ofPerson)}
	s.over, s.end = context.WithCancel(context.Background())
	s.pages = s.behindDoor()
	return s, nil
}

// Run serves until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	l, err := net.Listen("tcp", s.o.Listen)
	if err != nil {
		return fmt.Errorf("cannot listen on the web UI address: %w", err)
	}
	return s.Serve(ctx, l)
}

// Serve serves on a listener until ctx ends, and closes it.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	// Half of them is enough for an office behind one address, or for a proxy.
	l = clientlimit.Listen(l, clientlimit.Options{Name: "view", Most: MostConnections, Each: MostConnections / 2, Guard: s.o.Guard})
	if s.o.TLS != nil {
		l = tls.NewListener(l, s.o.TLS)
	}
	h := &http.Server{
		Handler: s.Handler(), ReadHeaderTimeout: 10 * time.Second, ReadTimeout: 30 * time.Second, WriteTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
		MaxHeaderBytes: 32 << 10, HTTP2: &http.HTTP2Config{MaxConcurrentStreams: 20, MaxReceiveBufferPerConnection: 64 << 10, MaxReceiveBufferPerStream: 64 << 10}, ErrorLog: slog.NewLogLogger(s.o.Log.Handler(), slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	var keys sync.WaitGroup
	telling, silence := context.WithCancel(ctx)
	keys.Go(func() { s.o.Keys.Run(telling) })
	defer keys.Wait()
	defer silence()
	defer s.slow.wait()
	defer s.works.wait()
	defer s.end()
	ended := make(chan error, 1)
	go func() { ended <- h.Serve(l) }()
	select {
	case err := <-ended:
		return fmt.Errorf("cannot serve the web UI: %w", err)
	case <-ctx.Done():
	}
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if h.Shutdown(closing) != nil {
		_ = h.Close()
	}
	if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// lasting is a context for what goes on when its page is gone, for some time, and until the server
// ends.
func (s *Server) lasting(v *visit, most time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(v.Context()), most)
	forget := context.AfterFunc(s.over, cancel)
	return ctx, func() {
		forget()
		cancel()
	}
}

// policy lets nothing in that is not ours, and nobody frame a page.
const policy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

// mostPosted bounds a form, bytes: it may name the messages that an act is about. That of who has not
// come in yet has no more than mostUnknown.
const (
	mostPosted  = 1 << 20
	mostUnknown = 16 << 10
)

// bounded reads no more than so many bytes of a form.
func bounded(most int64, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > most {
			w.Header().Set("Connection", "close") // the rest is not read
			http.Error(w, "the submitted form is too large", http.StatusRequestEntityTooLarge)
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, most)
		next.ServeHTTP(w, r)
	})
}

// Handler is all of the view.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /look/", s.book)
	mux.HandleFunc("GET /live", s.live)
	mux.HandleFunc("GET /login", s.askLogin)
	mux.Handle("POST /login", bounded(mostUnknown, http.HandlerFunc(s.login)))
	mux.HandleFunc("GET /login/openid", s.toProvider)
	mux.HandleFunc("GET /login/openid/back", s.fromProvider)
	mux.HandleFunc("GET /enter", s.enter)
	mux.HandleFunc("GET /leave", s.leave)
	mux.Handle("/", bounded(mostPosted, s.pages))
	own := http.NewCrossOriginProtection()
	guarded := panics.Handler(func() *slog.Logger { return s.o.Log }, own.Handler(mux))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		guarded.ServeHTTP(w, r)
	})
}

// behindDoor are the pages for who has come in.
func (s *Server) behindDoor() *http.ServeMux {
	mux := http.NewServeMux()
	add := func(pattern, role string, f func(*visit) (page, error)) { mux.Handle(pattern, s.page(role, f)) }
	add("GET /{$}", access.Look, s.overview)
	add("GET /messages", access.Look, s.messages)
	mux.Handle("GET /messages.csv", s.guarded(access.Look, s.csv))
	add("GET /message/{id}", access.Look, s.message)
	add("GET /message/{id}/resend", access.Operate, s.previewResend)
	add("POST /message/{id}/resend", access.Operate, s.resend)
	add("GET /charts", access.Look, s.charts)
	add("GET /senders", access.Look, s.senders)
	add("GET /audit", access.Look, s.audit)
	add("GET /sites", access.Look, s.sites)
	add("GET /site/{name}", access.Look, s.site)
	add("GET /cluster", access.Look, s.cluster)
	add("GET /config", access.Administer, s.config)
	add("POST /config/try", access.Administer, s.beginForecast)
	add("GET /config/try/{id}", access.Administer, s.forecast)
	add("POST /config/try/{id}", access.Administer, s.push)
	add("POST /config/confirm", access.Administer, s.confirm)
	add("GET /apps", access.Look, s.apps)
	add("GET /app/{name}", access.Look, s.app)
	add("POST /app/{name}/lift", access.Operate, s.lift)
	add("GET /act", access.Operate, s.choose)
	add("GET /act/{act}", access.Operate, s.preview)
	add("POST /act/{act}", access.Operate, s.act)
	add("GET /done/{node}/{id}", access.Operate, s.done)
	add("GET /site/{name}/reroute", access.Operate, s.previewReroute)
	add("POST /site/{name}/reroute", access.Operate, s.reroute)
	add("GET /site/{name}/{order}", access.Operate, s.previewOrder)
	add("POST /site/{name}/{order}", access.Operate, s.order)
	add("GET /of/{subject}/{name}/{order}", access.Operate, s.previewOrder)
	add("POST /of/{subject}/{name}/{order}", access.Operate, s.order)
	add("GET /node/{name}/stop", access.Operate, s.previewStop)
	add("POST /node/{name}/stop", access.Operate, s.stop)
	add("/", access.Look, func(*visit) (page, error) { return noSuchPage(), nil })
	return mux
}
