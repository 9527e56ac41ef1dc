package smtp

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
	"quorumta/policy/filter"
	"quorumta/policy/rewrite"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/security/authresults"
	"quorumta/security/credential"
	"quorumta/security/returnpath"
	"quorumta/smtp/rules"
	"quorumta/telemetry/mailflow"
	"quorumta/telemetry/transcript"
)

// Options configures a Server. A zero field has a default only where its comment says so.
type Options struct {
	// Queue stores the messages, unless Store is set.
	Queue *queue.Queue
	Store Store
	// Fallback is nil if there is no fallback queue.
	Fallback Fallback
	// Credentials verifies the credentials of applications. If it is nil, there are none.
	Credentials *credential.Store
	// Hostname appears in the greeting, the EHLO reply and the Received header.
	Hostname string
	// Listeners are the sockets to serve.
	Listeners []Listener
	// TLS is the default for listeners that use TLS. Its GetCertificate may change the certificate at any
	// time.
	TLS *tls.Config
	// Limits restricts clients. Server.SetLimits replaces it.
	Limits Limits
	// Policy decides which mail is accepted. Server.SetPolicy replaces it.
	Policy Policy
	// Postmaster receives mail for <postmaster>. The default is postmaster at Hostname.
	Postmaster mail.Address
	// Listen opens the listeners; nil means TCP.
	Listen func(address string) (net.Listener, error)
	// LookupReverse returns a client's verified reverse DNS name, or "" if it has none. It is called only when the
	// name is needed, with a timeout of at most ten seconds. An error is a temporary failure (451). If LookupReverse
	// is nil, no client has a name.
	LookupReverse func(context.Context, netip.Addr) (string, error)
	// MemoryPressure, if not nil, reports memory pressure, under which new connections get 421 4.3.2 and content is
	// read more slowly. It is called often and concurrently.
	MemoryPressure func() bool
	// DescriptorPressure, if not nil, reports whether the process has too many open file descriptors to serve a new
	// connection, which then gets 421 4.3.2.
	DescriptorPressure func(net.Conn) bool
	// Unready, if not nil, reports whether network clients should get 421 4.3.2 instead of a greeting, because
	// this node cannot accept mail. It is called concurrently.
	Unready func() bool
	// Outage, if not nil, returns how long one of our own clients may wait for the queue instead of getting 421 or 451,
	// or 0 if it may not. changed is closed once the queue is available or the wait must end. It is called concurrently
	// and must not block.
	Outage func() (changed <-chan struct{}, limit time.Duration)
	// AwaitPolicy, if not nil, is called before each transaction, after the wait for the store, and may wait for a pending
	// SetPolicy. If it returns false, MAIL fails temporarily. It is called concurrently.
	AwaitPolicy func() bool
	// OnAccepted, if not nil, is called for each accepted message, with the sender and the first recipient as the
	// client gave them. It is called concurrently and must not block.
	OnAccepted func(client event.Client, from, to mail.Address)
	// OnRejected, if not nil, is called for each rejection. It is called concurrently and must not block.
	OnRejected func(Rejection)
	// OnSessionFailed is like OnRejected for a session that ended without its message, although no rejection explains that. The
	// stage is tls or session, and Reply holds the cause.
	OnSessionFailed func(Rejection)
	// OnDiscarded is like OnRejected for recipients that are dropped although the client gets 250 for their message.
	OnDiscarded func(Discard)
	// Transcripts, if not nil, receives the dialogues that operators capture.
	Transcripts *transcript.Recorder
	// OnPolicyError, if not nil, receives the error of each rule or filter that defers a client. It is called
	// concurrently and must not block.
	OnPolicyError func(error)
	// IsSuppressed, if not nil, reports whether an application that a rule has named has suppressed a recipient.
	// It is called concurrently and must not block.
	IsSuppressed func(application string, to mail.Address) bool
	// Activity, if not nil, is told what our own clients do, or all clients if Policy.Clients is nil.
	Activity ActivityObserver
	// Flow, if not nil, receives the results from which alerts are derived.
	Flow *mailflow.Tracker
	// Now is the wall clock; nil means time.Now.
	Now func() time.Time
	// Log defaults to slog.Default.
	Log *slog.Logger
	// Tracer and Meter are optional.
	Tracer trace.Tracer
	Meter  metric.Meter
	// Propagator reads trace context from the header of trusted mail; nil means W3C Trace Context.
	Propagator propagation.TextMapPropagator
}

// Policy holds the rules for inbound mail. Server.SetPolicy replaces it.
type Policy struct {
	// Env defines the networks that Listener.Proxy and TrustedTraceNetwork refer to.
	Env *policy.Env
	// Applications holds the declared applications. It may be nil.
	Applications *applications.Set
	// Connect runs before each client is greeted. If it is nil, every client is greeted.
	Connect Stage
	// Rcpt runs for each recipient and must accept it explicitly. If it is nil, recipients are rejected.
	Rcpt Stage
	// Content, if not nil, runs for each fully received message before it is acknowledged.
	Content Stage
	// Clients tells which clients are ours. If it is nil, only those that have logged in are.
	Clients *rules.Clients
	// ExpectedApplications has the names of the applications that Options.Activity is told about even if they are not ours.
	ExpectedApplications map[string]time.Duration
	// Inspection configures the inspection of messages outside the stages.
	Inspection Inspection
	// Explain, if not nil, receives the result of each rule before the client gets its reply.
	Explain func(stage string, s rules.Step)
	// StageTimeout is the timeout of each stage. The default is one minute.
	StageTimeout time.Duration
	// Sources serves the lookups of conditions. Client names come from Options.LookupReverse.
	Sources policy.Sources
	// Priorities override the priority given by the client. The first match applies. Conditions may read the
	// header.
	Priorities []PriorityRule
	// Rewrites changes envelope addresses.
	Rewrites rewrite.Rules
	// TrustedTraceNetwork names the network whose traceparent headers are trusted; "" means none.
	TrustedTraceNetwork string
	// ClientNames stores the client's name with each message, for rules that run after acceptance.
	ClientNames bool
	// ReturnPaths, if not nil, recognizes the return paths of our outbound mail.
	ReturnPaths *returnpath.Rules
	// Logins authenticates clients. It is required if a listener names backends.
	Logins Logins
	// Rates, if not nil, limits inbound mail.
	Rates *rules.RateTable
	// RecordSubjectIf selects the mail whose subject is recorded outside its content; nil means all mail.
	RecordSubjectIf *policy.Condition
}

// Inspection configures filters, sender authentication and other inspection outside the policy stages.
type Inspection struct {
	// Filters receive messages as they arrive, before Policy.Content runs.
	Filters filter.Chain
	// SenderAuth, if not nil, performs sender authentication when a rule reads a result.
	SenderAuth *authresults.Checker
	// AddAuthResultsIf selects mail that always gets authentication results in its header. Mail for which a rule read a
	// result gets them too.
	AddAuthResultsIf *policy.Condition
	// Routers returns the current routers, for journal reports. If it is nil, reports list the envelope
	// recipients and only rules can request one.
	Routers func() Routers
	// StoredFields lists the header fields stored with a message, by lowercase name or as policy.InputAuthors.
	StoredFields []string
}

// PriorityRule assigns a priority to matching messages.
type PriorityRule struct {
	Name     string
	If       *policy.Condition
	Priority mail.Priority
}

// Listener configures one listening socket.
type Listener struct {
	// Name identifies the listener in the policy, metrics and message records.
	Name string
	// Address is host:port, or any other form that Options.Listen supports. An empty host means all interfaces
	// and port 0 any free port. A client on a Unix socket is authenticated as its system account.
	Address string
	// IsAPI marks the listener of the HTTP API, whose logins are the names of API keys.
	IsAPI bool
	// TLS defaults to TLSOff.
	TLS TLSMode
	// TLSConfig defaults to Options.TLS. If its ClientAuth requests client certificates, they are verified
	// against its ClientCAs.
	TLSConfig *tls.Config
	// ClientCAs returns the current CAs for client certificates. If it is nil, Config.ClientCAs is used.
	ClientCAs func() *x509.CertPool
	// AllowServerAuth also accepts client certificates whose only purpose is serverAuth.
	AllowServerAuth bool
	// Proxy names the network of trusted load balancers, whose connections must begin with a PROXY header
	// (version 1 or 2). "" means none.
	Proxy string
	// MaxHold is the longest future release (RFC 4865), in whole seconds, for clients in the network HoldFrom, or
	// for all if that is empty. Zero disables it, except on Unix sockets.
	MaxHold  time.Duration
	HoldFrom string
	// PriorityFrom names the network whose clients may use MT-PRIORITY (RFC 6710); "" means none.
	PriorityFrom string
	// DeliverByFrom names the network whose clients may use DELIVERBY (RFC 2852); "" means none.
	// MinDeliverBy is the minimum time in return mode, in whole seconds.
	DeliverByFrom string
	MinDeliverBy  time.Duration
	// Extensions restricts DSN, CHUNKING, PIPELINING or SMTPUTF8 to a network. Unlisted extensions are offered
	// to all clients. An undefined network, such as "off", matches none.
	Extensions map[string]string
	// Logins names the authentication backends in Policy.Logins. If it is empty, AUTH is disabled.
	Logins []string
	// Submission completes messages from mail clients. If it is nil, all mail is treated as relayed.
	Submission *Submission
	// Options holds further per-listener settings.
	Options ListenerOptions
}

// ListenerOptions holds per-listener settings. Zero fields use the server's defaults.
type ListenerOptions struct {
	// Greeting is the text of the 220 reply. It begins with a host name and contains the word ESMTP.
	Greeting string
	// BareLF names the network whose clients may end lines with a bare LF. Their input is normalized before it
	// is parsed. Like clients of Listener.Submission, they may also send malformed commands.
	BareLF string
	// Strict names the network to which neither BareLF nor Listener.Submission applies.
	Strict string
	// PlaintextLogins names the network whose clients may authenticate without TLS.
	PlaintextLogins string
	// FallbackQueue names the network whose clients use Options.Fallback.
	FallbackQueue string
	// NoWait names the network whose clients never wait during Options.Outage.
	NoWait string
	// NoReverseDNS treats all clients as having no name.
	NoReverseDNS bool
	// Deduplicate names the network whose resubmitted messages are deduplicated. The retries of the sendmail command
	// are recognized from any client, unless Deduplicate is "off".
	Deduplicate string
	// MaxMessageBytes, Recipients and PerClient are as in Limits; PerClient counts connections to
	// this listener.
	MaxMessageBytes int64
	Recipients      int
	PerClient       int
}

// TLSMode specifies how a listener uses TLS.
type TLSMode string

// TLS modes.
const (
	TLSOff      TLSMode = "off"
	TLSOffer    TLSMode = "offer"    // STARTTLS (RFC 3207)
	TLSRequire  TLSMode = "require"  // no MAIL before STARTTLS
	TLSImplicit TLSMode = "implicit" // TLS from the first byte (RFC 8314)
)

// Limits restricts clients. Zero fields use the defaults.
type Limits struct {
	// MaxMessageBytes is the maximum content size in bytes (default 50 MB).
	MaxMessageBytes int64
	// Recipients is the maximum per message (default 1000).
	Recipients int
	// Connections is the maximum number of open connections over all listeners (default 2000).
	Connections int
	// PerClient is the maximum number of open connections per IPv4 address or IPv6 /64 (default 50).
	PerClient int
	// PerOwnClient replaces PerClient for our own clients, if it is higher and the listener has no limit of its own.
	PerOwnClient int
	// MaxReceivedFields is the maximum number of MaxReceivedFields headers (default 50).
	MaxReceivedFields int
	// MaxCommandBytes is the maximum length of a command in bytes (default 2048).
	MaxCommandBytes int
	// MaxLineBytes is the maximum length of a content line in bytes (default 1 MB). It does not apply to tolerated
	// SMTP clients.
	MaxLineBytes int
	// IdleTimeout is the idle timeout (default 300 s).
	IdleTimeout time.Duration
	// MaxErrors is the number of 5xx replies since the last accepted message that closes a connection (default
	// 20). Accepted recipients raise it for their transaction.
	MaxErrors int
}

// withDefaults returns l with its zero fields set to the defaults.
func (l Limits) withDefaults() Limits {
	setDefault(&l.MaxMessageBytes, 50_000_000)
	setDefault(&l.Recipients, 1000)
	setDefault(&l.Connections, 2000)
	setDefault(&l.PerClient, 50)
	setDefault(&l.MaxReceivedFields, 50)
	setDefault(&l.MaxCommandBytes, 2048)
	setDefault(&l.MaxLineBytes, 1_000_000)
	setDefault(&l.IdleTimeout, 300*time.Second)
	setDefault(&l.MaxErrors, 20)
	return l
}

// setDefault sets *v to d if it is the zero value.
func setDefault[T comparable](v *T, d T) {
	if *v == *new(T) {
		*v = d
	}
}

// normalize validates the listener's TLS mode and fills in the defaults. fallback is Options.TLS.
func (l *Listener) normalize(fallback *tls.Config) error {
	setDefault(&l.TLS, TLSOff)
	switch l.TLS {
	case TLSOff: // needs no certificate
	case TLSOffer, TLSRequire, TLSImplicit:
		setDefault(&l.TLSConfig, fallback)
		if l.TLSConfig == nil {
			return fmt.Errorf("TLS mode %q needs a certificate; set tls.cert and tls.key", l.TLS)
		}
	default:
		return fmt.Errorf(`invalid TLS mode %q; expected "off", "offer", "require" or "implicit"`, l.TLS)
	}
	return nil
}

// normalize validates the options and fills in the defaults.
func (o *Options) normalize() error {
	if o.Store == nil && o.Queue != nil {
		o.Store = queueStore{o.Queue}
	}
	if o.Store == nil || o.Policy.Env == nil || o.Hostname == "" {
		return errors.New("internal error: the SMTP server was created without a queue, policy environment or host name")
	}
	o.Limits = o.Limits.withDefaults()
	if o.Postmaster.IsNull() {
		o.Postmaster = mail.Address{Local: "postmaster", Domain: o.Hostname}
	}
	if o.Listen == nil {
		o.Listen = func(address string) (net.Listener, error) { return net.Listen("tcp", address) }
	}
	if o.LookupReverse == nil {
		o.LookupReverse = func(context.Context, netip.Addr) (string, error) { return "", nil }
	}
	if o.MemoryPressure == nil {
		o.MemoryPressure = func() bool { return false }
	}
	if o.DescriptorPressure == nil {
		o.DescriptorPressure = func(net.Conn) bool { return false }
	}
	if o.Unready == nil {
		o.Unready = func() bool { return false }
	}
	if o.OnRejected == nil {
		o.OnRejected = func(Rejection) {}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Tracer == nil {
		o.Tracer = tracenoop.NewTracerProvider().Tracer("")
	}
	if o.Meter == nil {
		o.Meter = metricnoop.NewMeterProvider().Meter("")
	}
	return nil
}
