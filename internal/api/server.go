package api

import (
	"context"
	"crypto/sha256"
	_ "embed" // for the document
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	admin "quorumta/internal/admin/api"
	"quorumta/internal/policy/providers"
	"quorumta/internal/security/clientlimit"
	"quorumta/internal/security/login/lockout"
	"quorumta/queue"
	"quorumta/queue/event"
)

// Options says what the server works with. Every field is needed, but for those that say so. The
// functions are called from many goroutines.
type Options struct {
	Queue *queue.Queue
	// Now returns the cluster's wall-clock time; nil means time.Now.
	Now func() time.Time
	// Application is whose key it is; "" if it is nobody's.
	Application func(key string) string
	// Enter counts a request of a client until leave is called: of an address, and then of an
	// application. It reports false where that has too many under way; nil: there is no limit.
	Enter func(client string) (leave func(), ok bool)
	// Guesses are wrong passwords and keys; nil: none are counted.
	Guesses *lockout.Table
	// Spool is the folder for requests that are on their way; "" is the system's for temporary files.
	Spool string
	// Connect begins a session of SMTP at the relay's own listener for applications.
	Connect func(Client) (net.Conn, error)
	// Search finds messages of an application alone.
	Search func(ctx context.Context, application string, q admin.SearchRequest) (*admin.Search, error)
	// Poster reports whether this node is the one that posts events.
	Poster func() bool
	// Hostname stands in Message-ID. MaxMessage is the longest message in octets, History how
	// long history is kept.
	Hostname   string
	MaxMessage int64
	History    time.Duration
	// Suppress is for how long a recipient gets nothing whom its host has refused for good; 0:
	// it goes on getting mail.
	Suppress time.Duration
	// Known is the table of known sites, which says what a refusal means; needed with Suppress.
	Known    func() *providers.Table
	Webhooks Posting
	// Applications are all that have keys.
	Applications func() []string
	Log          *slog.Logger
	Meter        metric.Meter
}

// Client is an application that hands in a message.
type Client struct {
	Addr netip.Addr
	event.Application
	// Fingerprint is that of the application's key for the message; nil where it has given none.
	Fingerprint *queue.Fingerprint
	// Resubmitted says that a message with this key was accepted before, so rate limits do not apply.
	Resubmitted bool
}

// size is room for messages up to a length, and the methods that take them.
type size struct {
	room    *room
	methods http.Handler
}

// Server answers applications.
type Server struct {
	o        Options
	requests metric.Int64Counter
	posts    metric.Int64Counter
	// size is what the longest message decides.
	size atomic.Pointer[size]
	// client posts events.
	client *http.Client
	// open ends with Close.
	open  context.Context
	close context.CancelFunc
}

// sending is the path of messages.
const sending = "/v1/MessageSend"

// sends reports whether a path is that of a method which takes messages.
func sends(path string) bool { return path == sending || path == sending+"Batch" }

// New makes a server.
func New(o Options) (*Server, error) {
	s := &Server{o: o, client: o.Webhooks.client()}
	s.open, s.close = context.WithCancel(context.Background())
	var errs [2]error
	s.requests, errs[0] = o.Meter.Int64Counter("quorumta_api_requests",
		metric.WithDescription("API requests and their result codes; by method, code"))
	s.posts, errs[1] = o.Meter.Int64Counter("quorumta_api_posts",
		metric.WithDescription("Webhook deliveries: taken (2xx), refused (any other status) or failed (no response); by result"))
	s.SetMaxMessage(o.MaxMessage)
	return s, errors.Join(errs[:]...)
}

// SetMaxMessage has messages be so many octets long at most from now on.
func (s *Server) SetMaxMessage(octets int64) {
	most := octets/3*4 + 1<<20
	s.size.Store(&size{newRoom(s.o.Spool, most), s.methods(most)})
}

func (s *Server) now() time.Time {
	if s.o.Now == nil {
		return time.Now()
	}
	return s.o.Now()
}

// Close answers all who wait for events: the node ends.
func (s *Server) Close() { s.close() }

// document describes the API (OpenAPI 3.1).
//
//go:embed openapi.json
var document []byte

// Handler is the API, all below /v1/.
func (s *Server) Handler() http.Handler {
	outer := http.NewServeMux()
	outer.HandleFunc("GET /v1/openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(document)
	})
	outer.Handle("/", s.known(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.size.Load().methods.ServeHTTP(&jsonErrors{ResponseWriter: w}, r)
	})))
	return outer
}

// methods are all that applications may ask for, with requests of so many octets for a message.
func (s *Server) methods(most int64) http.Handler {
	mux := http.NewServeMux()
	unary(s, mux, most, "MessageSend", s.send)
	unary(s, mux, most, "MessageSendBatch", s.sendBatch)
	unary(s, mux, most, "MessageCancel", s.cancel)
	unary(s, mux, most, "MessageShow", s.show)
	unary(s, mux, most, "MessageSearch", s.search)
	unary(s, mux, most, "MessageCount", s.countMessages)
	unary(s, mux, most, "MessageEvents", s.events)
	unary(s, mux, most, "SuppressionList", s.suppressionList)
	unary(s, mux, most, "SuppressionAdd", s.suppressionAdd)
	unary(s, mux, most, "SuppressionEnd", s.suppressionEnd)
	unary(s, mux, most, "WebhookSet", s.webhookSet)
	unary(s, mux, most, "WebhookList", s.webhookList)
	unary(s, mux, most, "WebhookEnd", s.webhookEnd)
	unary(s, mux, most, "WebhookReplay", s.webhookReplay)
	return mux
}

// unary adds a method that answers one request with one answer.
func unary[Q, A any](s *Server, mux *http.ServeMux, most int64, method string, f func(context.Context, *Q) (*A, error)) {
	procedure := "/v1/" + method
	if !sends(procedure) {
		most = small
	}
	mux.Handle(procedure, admin.BoundedBy(most, connect.NewUnaryHandler(procedure,
		func(ctx context.Context, q *connect.Request[request[Q]]) (*connect.Response[A], error) {
			var a *A
			err := unknownKey() // the request may have taken its time
			if callerOf(ctx).counts() {
				if err = q.Msg.err; err == nil {
					a, err = f(ctx, &q.Msg.q)
				}
			}
			if err != nil {
				err = coded(err)
			}
			s.count(ctx, method, err)
			if err != nil {
				return nil, err
			}
			return connect.NewResponse(a), nil
		}, admin.OptionsFor(most)...)))
}

func (s *Server) count(ctx context.Context, method string, err error) {
	code := "ok"
	if err != nil {
		code = connect.CodeOf(err).String()
	}
	s.requests.Add(ctx, 1, metric.WithAttributes(attribute.String("method", method), attribute.String("code", code)))
}

// coded gives an error the code that tells an application what to do, and when to come again.
func coded(err error) error {
	var told *connect.Error
	if !errors.As(err, &told) {
		code := connect.CodeInternal
		switch {
		case errors.Is(err, queue.ErrNotFound):
			code = connect.CodeNotFound
		case errors.Is(err, queue.ErrForgotten):
			code = connect.CodeOutOfRange
		case errors.Is(err, queue.ErrNoteNoRoom):
			code = connect.CodeResourceExhausted
		case errors.Is(err, queue.ErrNoteTooLong):
			code = connect.CodeInvalidArgument
		default: // our own fault passes, and the same can be asked again
			code = connect.CodeUnavailable
		}
		told = connect.NewError(code, err)
	}
	if code := told.Code(); code == connect.CodeUnavailable || code == connect.CodeResourceExhausted {
		told.Meta().Set("Retry-After", "1")
	}
	return told
}

func fault(code connect.Code, format string, args ...any) error {
	return connect.NewError(code, fmt.Errorf(format, args...))
}

func invalid(format string, args ...any) error {
	return fault(connect.CodeInvalidArgument, format, args...)
}

// caller is who asks.
type caller struct {
	application string
	addr        netip.Addr
	// reserved is the memory that was reserved for the request, in bytes.
	reserved int64
	// counts reports whether the key still does.
	counts func() bool
}

// callerKey is the context key of a request's caller.
type callerKey struct{}

func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

// unknownKey says that a key is nobody's, or nobody's any more.
func unknownKey() error {
	return fault(connect.CodeUnauthenticated, "missing or unknown API key; send the header Authorization: Bearer KEY, with a key from 'quorumta api key'")
}

// known lets applications through whose key counts, while there is room for what they say.
func (s *Server) known(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
		key = strings.TrimSpace(key)
		who := caller{application: s.o.Application(key)}
		room := s.size.Load().room
		rest := lingerTimes * room.most
		who.counts = func() bool { return s.o.Application(key) == who.application }
		if at, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
			who.addr = at.Addr().Unmap().WithZone("")
		}
		if s.barred(clientlimit.Asking(r), key, who.application) {
			s.refuse(w, r, fault(connect.CodeResourceExhausted, "too many requests with invalid API keys came from your IP address; try again in a few minutes"), 0)
			return
		}
		for _, client := range clientsOf(r, who.application) {
			if s.o.Enter == nil {
				break
			}
			leave, ok := s.o.Enter(client)
			if !ok {
				s.refuse(w, r, fault(connect.CodeResourceExhausted, "too many concurrent requests; wait for earlier requests to finish, then try again"), 0)
				return
			}
			defer leave()
		}
		if who.application == "" {
			s.o.Log.InfoContext(r.Context(), "rejected an API request with a missing or unknown key", "client", who.addr, "path", r.URL.Path)
			s.refuse(w, r, unknownKey(), room.most)
			return
		}
		most := int64(small)
		if sends(r.URL.Path) {
			most = room.most
		}
		if r.ContentLength > most {
			s.refuse(w, r, invalid("the request is too large (%d bytes); the limit is %d", r.ContentLength, most), rest)
			return
		}
		leave, err := room.enter(r, who.application)
		defer leave()
		if err != nil {
			s.refuse(w, r, err, rest)
			return
		}
		who.reserved = room.reservation(r)
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, who)))
	})
}

// barred reports whether too many wrong keys have come from an address. An application stays welcome
// where its key was right before: what others try there does not keep it out. Where a proxy does not
// say who asks, nobody is barred.
func (s *Server) barred(from netip.Addr, key, application string) bool {
	if s.o.Guesses == nil || !from.IsValid() {
		return false
	}
	now, client, name := time.Now(), clientlimit.At(from), "application "+application
	if application == "" && key != "" {
		hash := sha256.Sum256([]byte(key))
		s.o.Guesses.Wrong(client, hex.EncodeToString(hash[:8]), now)
	}
	if s.o.Guesses.Barred(client, now) && (application == "" || !s.o.Guesses.Known(client, name)) {
		return true
	}
	if application != "" {
		s.o.Guesses.Tried(client, name, true)
	}
	return false
}

// clientsOf are the clients for whom a request counts: its address, where that is known, and the
// application.
func clientsOf(r *http.Request, application string) (all []string) {
	if at := clientlimit.Asking(r); at.IsValid() {
		all = append(all, clientlimit.At(at))
	}
	if application != "" {
		all = append(all, "application "+application)
	}
	return all
}

// Invalid is an error about what an application has said.
func Invalid(err error) error { return connect.NewError(connect.CodeInvalidArgument, err) }
