package sendapi

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	_ "embed" // for the document
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"quorumta/admin/api"
	"quorumta/internal/connectutil"
	"quorumta/internal/tracing"
	"quorumta/mail"
	"quorumta/policy/applications"
	"quorumta/policy/providers"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/fallback"
	"quorumta/queue/intake"
	"quorumta/queue/kv"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/security/clientlimit"
	"quorumta/security/credential"
	"quorumta/security/login"
)

// Options holds the dependencies and settings of a Server. All fields are required unless stated otherwise.
// The functions are called concurrently.
type Options struct {
	Queue *queue.Queue
	// Fallback is the node's fallback queue, or nil.
	Fallback *fallback.Queue
	// Now returns the cluster's wall-clock time; nil means time.Now.
	Now func() time.Time
	// Application returns the application that owns a key from the key file, or "".
	Application func(key string) string
	// Credentials verifies the applications' credentials, and Entries returns their current entries. Both may be nil.
	Credentials *credential.Store
	Entries     func() *applications.Set
	// Acquire counts a request against a client (an address or an application) until leave is called. It returns
	// false if the client has too many in progress. If it is nil, there is no limit.
	Acquire func(client string) (release func(), ok bool)
	// FailedLogins tracks failed logins and invalid keys. If it is nil, there is no lockout.
	FailedLogins *login.Lockout
	// KeyRefused, if not nil, receives each failed authentication. application is "" unless the key is valid.
	KeyRefused func(client netip.Addr, application, reason string)
	// SpoolDir is the directory for incoming requests. If it is empty, the system's temporary directory is used.
	SpoolDir string
	// AwaitPolicy, if not nil, is called before a key is checked, and may wait for a newer configuration. If it returns
	// false, the request fails temporarily.
	AwaitPolicy func() bool
	// KeyChecked, if not nil, is told whether the key that a client address has presented is valid.
	KeyChecked func(client string, valid bool)
	// Connect opens an SMTP session with the relay's internal listener for applications.
	Connect func(Client) (net.Conn, error)
	// HidesSandbox, if not nil, reports whether mail is refused if a proxy does not give its client's address.
	HidesSandbox func(proxy netip.Addr) bool
	// OnSuppressed, if not nil, is told about a message that is not submitted, because all recipients are suppressed.
	OnSuppressed func(c Client, from mail.Address)
	// Search searches one application's messages.
	Search func(ctx context.Context, application string, q api.SearchRequest) (*api.Search, error)
	// DeliversWebhooks reports whether this node is the one that delivers webhooks.
	DeliversWebhooks func() bool
	// Hostname appears in Message-ID headers. MaxMessageBytes is the message size limit in bytes, and HistoryRetention the
	// history retention.
	Hostname         string
	MaxMessageBytes  int64
	HistoryRetention func() time.Duration
	// SuppressionTime is how long a recipient is suppressed after a hard bounce or complaint. 0 disables automatic
	// suppression.
	SuppressionTime time.Duration
	// ProviderProfiles returns the provider profiles, which classify rejections. It is required if SuppressionTime is set.
	ProviderProfiles func() *providers.Table
	Webhooks         WebhookOptions
	// Applications returns the applications that have keys or credentials.
	Applications func() []string
	Log          *slog.Logger
	Meter        metric.Meter
	// Tracer is optional. Propagator reads the trace context of requests; nil means W3C Trace Context.
	Tracer     trace.Tracer
	Propagator propagation.TextMapPropagator
}

// Client describes the application that submits a message.
type Client struct {
	Addr netip.Addr
	event.Application
	// Credential is zero if the client has a key from the key file.
	Credential credential.Ref
	// Fingerprint identifies the message's idempotency key. It is nil if there is none.
	Fingerprint *intake.Fingerprint
	// Resubmitted says that a message with this key was accepted before, so rate limits do not apply.
	Resubmitted bool
	// Suppressed lists the recipients of the request that are left out, because they are suppressed.
	Suppressed []mail.Address
	// Recipients lists the message's recipients.
	Recipients []string
	// OnLimited is called if a rate limit refuses the message. retryAt is when it will fit, or zero if that is unknown.
	OnLimited func(retryAt time.Time)
	// Span is the span of the request. It is invalid if the request has no trace context.
	Span trace.SpanContext
	// TLS describes the HTTPS connection. It is nil for plain HTTP.
	TLS *tls.ConnectionState
}

// sizeLimits holds the admission control and handlers for one message size limit.
type sizeLimits struct {
	admission *admission
	methods   http.Handler
}

// Server serves the application API.
type Server struct {
	o        Options
	requests metric.Int64Counter
	posts    metric.Int64Counter
	// limits is replaced when the message size limit changes.
	limits atomic.Pointer[sizeLimits]
	// busyKeys maps each idempotency key that lockKey has locked to a channel, which is closed when it is unlocked.
	busyKeys sync.Map
	// client sends webhook requests, and attempts records them.
	client   *http.Client
	attempts attemptLog
	// lifetime is canceled by Close.
	lifetime context.Context
	cancel   context.CancelFunc
}

// sendPath is the URL path of MessageSend.
const sendPath = "/v1/MessageSend"

// isSendPath reports whether path belongs to a method that submits messages.
func isSendPath(path string) bool { return path == sendPath || path == sendPath+"Batch" }

// New returns a Server. It fails if its metrics cannot be registered.
func New(o Options) (*Server, error) {
	s := &Server{o: o, client: o.Webhooks.client()}
	s.lifetime, s.cancel = context.WithCancel(context.Background())
	var errs [2]error
	s.requests, errs[0] = o.Meter.Int64Counter("quorumta_api_requests",
		metric.WithDescription("API requests and their result codes; by method, code"))
	s.posts, errs[1] = o.Meter.Int64Counter("quorumta_api_posts",
		metric.WithDescription("Webhook deliveries: taken (2xx), refused (any other status) or failed (no response); by result"))
	s.SetMaxMessageBytes(o.MaxMessageBytes)
	return s, errors.Join(errs[:]...)
}

// SetMaxMessageBytes changes the message size limit, in bytes, for later requests.
func (s *Server) SetMaxMessageBytes(octets int64) {
	maxBytes := octets/3*4 + 1<<20
	s.limits.Store(&sizeLimits{newAdmission(s.o.SpoolDir, maxBytes), s.methodsHandler(maxBytes)})
}

// now returns the cluster's wall-clock time.
func (s *Server) now() time.Time {
	if s.o.Now == nil {
		return time.Now()
	}
	return s.o.Now()
}

// Close ends all long polls for events, in preparation for shutdown.
func (s *Server) Close() { s.cancel() }

// openAPIDocument describes the API (OpenAPI 3.1).
//
//go:embed openapi.json
var openAPIDocument []byte

// Handler returns the HTTP handler for the API, whose paths start with /v1/.
func (s *Server) Handler() http.Handler {
	outer := http.NewServeMux()
	outer.HandleFunc("GET /v1/openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(openAPIDocument)
	})
	outer.Handle("/", s.authenticate(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.limits.Load().methods.ServeHTTP(&jsonErrorWriter{ResponseWriter: w}, r)
	})))
	return outer
}

// methodsHandler returns a handler for all API methods. maxBytes limits the requests that submit messages.
func (s *Server) methodsHandler(maxBytes int64) http.Handler {
	mux := http.NewServeMux()
	registerUnary(s, mux, maxBytes, "MessageSend", s.sendMessage)
	registerUnary(s, mux, maxBytes, "MessageSendBatch", s.sendBatch)
	registerUnary(s, mux, maxBytes, "MessageCancel", s.cancelMessage)
	registerUnary(s, mux, maxBytes, "MessageShow", s.showMessage)
	registerUnary(s, mux, maxBytes, "MessageSearch", s.searchMessages)
	registerUnary(s, mux, maxBytes, "MessageCount", s.countMessages)
	registerUnary(s, mux, maxBytes, "MessageEvents", s.listEvents)
	registerUnary(s, mux, maxBytes, "SuppressionList", s.listSuppressions)
	registerUnary(s, mux, maxBytes, "SuppressionAdd", s.addSuppression)
	registerUnary(s, mux, maxBytes, "SuppressionEnd", s.deleteSuppression)
	registerUnary(s, mux, maxBytes, "WebhookSet", s.setWebhook)
	registerUnary(s, mux, maxBytes, "WebhookList", s.listWebhooks)
	registerUnary(s, mux, maxBytes, "WebhookEnd", s.deleteWebhook)
	registerUnary(s, mux, maxBytes, "WebhookReplay", s.replayWebhook)
	return mux
}

// registerUnary registers f as the handler of a request-response API method, with size limits, error mapping and
// metrics.
func registerUnary[Q, A any](s *Server, mux *http.ServeMux, maxBytes int64, method string, f func(context.Context, *Q) (*A, error)) {
	procedure := "/v1/" + method
	if !isSendPath(procedure) {
		maxBytes = smallRequestBytes
	}
	mux.Handle(procedure, api.LimitBodyTo(maxBytes, api.UnaryHandler(procedure, maxBytes, func(ctx context.Context, q *request[Q]) (*A, error) {
		call, _ := connect.CallInfoForServerContext(ctx) // every handler has one
		ctx, span := s.startSpan(ctx, method, connectutil.HTTPHeader(call.RequestHeader()))
		var a *A
		err := callerOf(ctx).checkKey() // the key may have been revoked during a slow upload
		if err == nil {
			q.readDetached(callerOf(ctx).body)
			err = q.err
			if err == nil {
				a, err = f(ctx, &q.q)
			}
		}
		if err != nil {
			err = toAPIError(err)
			setRetryAfter(call.ResponseHeader(), err)
		}
		s.countRequest(ctx, method, err)
		tracing.End(span, err)
		return a, err
	})))
}

// countRequest records a request and its result code in the metrics.
func (s *Server) countRequest(ctx context.Context, method string, err error) {
	code := "ok"
	if err != nil {
		code = connect.CodeOf(err).String()
	}
	s.requests.Add(ctx, 1, metric.WithAttributes(attribute.String("method", method), attribute.String("code", code)))
}

// toAPIError converts err to a Connect error with a suitable code.
func toAPIError(err error) *connect.Error {
	if apiErr, ok := errors.AsType[*connect.Error](err); ok {
		return apiErr
	}
	code := connect.CodeUnavailable // our own failures are temporary, so the request can be retried
	switch {
	case errors.Is(err, leader.ErrNotFound):
		code = connect.CodeNotFound
	case errors.Is(err, query.ErrCursorExpired):
		code = connect.CodeOutOfRange
	case errors.Is(err, kv.ErrFull):
		code = connect.CodeResourceExhausted
	case errors.Is(err, kv.ErrTooLong):
		code = connect.CodeInvalidArgument
	}
	return api.NewError(code, err)
}

// apiErrorf returns a Connect error with the given code and formatted message.
func apiErrorf(code connect.Code, format string, args ...any) error {
	return api.NewError(code, fmt.Errorf(format, args...))
}

// invalidArgumentf returns an invalid_argument error with a formatted message.
func invalidArgumentf(format string, args ...any) error {
	return apiErrorf(connect.CodeInvalidArgument, format, args...)
}

// caller is the authenticated origin of a request.
type caller struct {
	application string
	credential  credential.Ref
	addr        netip.Addr
	tls         *tls.ConnectionState
	// reservedBytes is the memory that was reserved for the request, in bytes.
	reservedBytes int64
	// body is the result of detachBody.
	body *io.LimitedReader
	// checkKey returns an error unless the API key is still valid.
	checkKey func() error
}

// callerKey is the context key of a request's caller.
type callerKey struct{}

// callerOf returns the caller that authenticate stored in ctx.
func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

// unknownKeyError returns the error for a missing, unknown or revoked API key.
func unknownKeyError() error {
	return apiErrorf(connect.CodeUnauthenticated, "missing or unknown API key; send the header Authorization: Bearer KEY, with a secret from 'quorumta app credential add'")
}

// authenticate is middleware that checks the API key, and enforces the lockout, concurrency, size and memory
// limits.
func (s *Server) authenticate(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.o.AwaitPolicy != nil && !s.o.AwaitPolicy() {
			s.rejectRequest(w, r, apiErrorf(connect.CodeUnavailable, "this node is fetching the cluster's configuration; retry the request, or use another node"),
				s.limits.Load().admission.maxRequestBytes)
			return
		}
		key, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
		key = strings.TrimSpace(key)
		admitter := s.limits.Load().admission
		rest := lingerFactor * admitter.maxRequestBytes
		origin, err := s.identifyCaller(r, key)
		if err != nil {
			s.rejectRequest(w, r, err, admitter.maxRequestBytes)
			return
		}
		if s.checkLockout(clientlimit.RequestAddr(r), key, origin.application) {
			s.reportRefusedKey(r, &origin, true)
			s.rejectRequest(w, r, lockedOutError(), 0)
			return
		}
		if key != "" && s.o.KeyChecked != nil {
			s.o.KeyChecked(origin.addr.String(), origin.application != "")
		}
		for _, client := range limitKeys(r, origin.application) {
			if s.o.Acquire == nil {
				break
			}
			release, ok := s.o.Acquire(client)
			if !ok {
				s.rejectRequest(w, r, apiErrorf(connect.CodeResourceExhausted,
					"too many concurrent requests; wait for earlier requests to finish, then try again"), 0)
				return
			}
			defer release()
		}
		if origin.application == "" {
			s.o.Log.InfoContext(r.Context(), "rejected an API request with a missing or unknown key", "client", origin.addr, "path", r.URL.Path)
			s.reportRefusedKey(r, &origin, false)
			s.rejectRequest(w, r, unknownKeyError(), admitter.maxRequestBytes)
			return
		}
		if err := s.requireClientAddr(r, &origin); err != nil {
			s.rejectRequest(w, r, err, rest)
			return
		}
		maxBytes := int64(smallRequestBytes)
		if isSendPath(r.URL.Path) {
			maxBytes = admitter.maxRequestBytes
		}
		if r.ContentLength > maxBytes {
			s.rejectRequest(w, r, invalidArgumentf("the request is too large (%d bytes); the limit is %d", r.ContentLength, maxBytes), rest)
			return
		}
		release, err := admitter.admit(r, origin.application)
		defer release()
		if err != nil {
			s.rejectRequest(w, r, err, rest)
			return
		}
		origin.reservedBytes = admitter.reservation(r)
		origin.body = detachBody(r)
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, origin)))
	})
}

// checkLockout records an authentication attempt, and reports whether its address has sent too many invalid keys.
// An application that has authenticated from the address before is exempt, so that others cannot lock it out.
// If a proxy hides the client's address, there is no lockout.
func (s *Server) checkLockout(from netip.Addr, key, application string) bool {
	if s.o.FailedLogins == nil || !from.IsValid() {
		return false
	}
	now := time.Now()
	client := clientlimit.AddrKey(from)
	name := "application " + application
	if application == "" && key != "" {
		hash := sha256.Sum256([]byte(key))
		s.o.FailedLogins.RecordWrongKey(client, hex.EncodeToString(hash[:8]), now)
	}
	if s.o.FailedLogins.IsLockedOut(client, now) && (application == "" || !s.o.FailedLogins.IsKnownClient(client, name)) {
		return true
	}
	if application != "" {
		s.o.FailedLogins.RecordResult(client, name, true)
	}
	return false
}

// limitKeys returns the names under which a request counts toward concurrency limits: its address and its
// application, if known.
func limitKeys(r *http.Request, application string) (all []string) {
	if at := clientlimit.RequestAddr(r); at.IsValid() {
		all = append(all, clientlimit.AddrKey(at))
	}
	if application != "" {
		all = append(all, "application "+application)
	}
	return all
}

// InvalidArgument wraps err as an invalid_argument API error.
func InvalidArgument(err error) error { return api.NewError(connect.CodeInvalidArgument, err) }
