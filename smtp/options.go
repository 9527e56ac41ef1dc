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
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/internal/policy/rewrite"
	"quorumta/internal/security/mailauth/authresults"
	"quorumta/internal/security/mailauth/returnpath"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/smtp/rates"
	"quorumta/smtp/rules"
)

// Options says how mail is received. Zero means a default only where it is
// said.
type Options struct {
	// Queue takes the messages, unless Store does.
	Queue *queue.Queue
	Store Store
	// Hostname stands in the greeting, the answer to EHLO and in Received.
	Hostname string
	// Listeners are the ports.
	Listeners []Listener
	// TLS is needed unless all listeners have TLSOff. Its GetCertificate may
	// change the certificate at any time.
	TLS *tls.Config
	// Limits bound what clients may do; Server.SetLimits exchanges them.
	Limits Limits
	// Policy decides.
	Policy Policy
	// Postmaster gets the mail for <postmaster>; the zero Address means
	// postmaster at Hostname.
	Postmaster mail.Address
	// Listen opens the listeners; nil means TCP.
	Listen func(address string) (net.Listener, error)
	// Reverse finds the verified name of a client, "" if it has none; nil: no
	// client has. It is asked only where a rule uses the name, and its context ends
	// after ten seconds. An error says that nobody knows now: the client is to come
	// again (451).
	Reverse func(context.Context, netip.Addr) (string, error)
	// Pressed reports that memory is short: new connections are turned away with
	// 421 4.3.2, and content is taken slower. It is asked often, from any number
	// of goroutines; nil: it never is.
	Pressed func() bool
	// Crowded reports of a connection that has just come that the process has too many files
	// open to serve it: it is turned away with 421 4.3.2. Nil: that never is.
	Crowded func(net.Conn) bool
	// Refused is told of each refusal, from any number of goroutines, and must not wait; nil: nobody is.
	Refused func(Refusal)
	// Now is the wall clock; nil means time.Now.
	Now func() time.Time
	// Log gets what happens; nil means slog.Default.
	Log *slog.Logger
	// Tracer and Meter; nil means none.
	Tracer trace.Tracer
	Meter  metric.Meter
}

// Policy is what decides about mail; Server.SetPolicy exchanges it.
type Policy struct {
	// Env holds the nets that Listener.Proxy and Trusted name.
	Env *policy.Env
	// Connect is asked about each connection before its client is greeted; nil: all are.
	Connect Stage
	// Rcpt is asked about each recipient: what it does not accept is refused, as all
	// is where it is nil.
	Rcpt Stage
	// Content is asked about each message when its content is here, before the client
	// is told that we have it; nil: nobody looks at it.
	Content Stage
	// Looks are who looks at messages beside the stages.
	Looks Looks
	// Explain is told what each rule of a stage comes to, before its client is answered;
	// nil: nobody is.
	Explain func(stage string, s rules.Step)
	// StageTime is how long each may take; 0 means a minute.
	StageTime time.Duration
	// Sources answer what conditions ask for beyond the facts; clients' names are found by
	// Options.Reverse.
	Sources policy.Sources
	// Priorities say how urgent messages are, whatever their clients say: the first
	// whose condition holds. They may look at the header.
	Priorities []PriorityRule
	// Rewrites change addresses of the envelope.
	Rewrites rewrite.Rules
	// Trusted names the net whose clients' traceparent fields are believed;
	// "" means nobody's.
	Trusted string
	// ClientNames: what becomes of a message later depends on its client's name, so
	// that it goes on record.
	ClientNames bool
	// Returns recognises the reverse-paths that mail went out with; nil: there is
	// nothing about them.
	Returns *returnpath.Rules
	// Logins know who logs in; needed where a listener names some.
	Logins Logins
	// Rates bound how much comes in; nil: nothing is counted.
	Rates *rates.Table
}

// Looks are who looks at messages beside the stages.
type Looks struct {
	// Filters see messages while their content comes, before Policy.Content is asked.
	Filters filter.Chain
	// Vouch is asked who vouches for a message where a rule looks at a result; nil: nobody is.
	Vouch *authresults.Checker
	// Results says whose mail gets the results in its header in any case. All does for which
	// a rule has asked.
	Results *policy.Condition
	// Routers gives those of the moment, for journal reports; nil: reports name the recipients of
	// the envelope, and only rules ask for one.
	Routers func() Routers
	// Kept are the fields of the header that go on record with a message, by their names in lower case,
	// and policy.Authors.
	Kept []string
}

// PriorityRule says how urgent some messages are.
type PriorityRule struct {
	Name     string
	If       *policy.Condition
	Priority mail.Priority
}

// Listener is a port.
type Listener struct {
	// Name is what policy, metrics and messages call it.
	Name string
	// Address is host:port, where an empty host means all and port 0 any free one, or
	// what Options.Listen knows beside that. Who comes by a Unix socket is logged in as
	// its account.
	Address string
	// TLS says what it does about TLS; "" means TLSOff.
	TLS TLSMode
	// Config is what it shows of certificates; nil means Options.TLS. Clients may have
	// certificates of their own by its ClientCAs, if its ClientAuth asks for them.
	Config *tls.Config
	// Clients are those who vouch for clients' certificates at this moment; nil: Config says it.
	Clients func() *x509.CertPool
	// Proxy names the net whose clients are balancers: they must begin with a
	// PROXY header, version 1 or 2, which is believed. "" means that nobody's
	// header is.
	Proxy string
	// Hold is for how long clients of the net HoldFrom may have messages held
	// back (RFC 4865), whole seconds; zero: nobody may. Without a net all clients may.
	Hold     time.Duration
	HoldFrom string
	// PriorityFrom is the net whose clients may say how urgent their messages are
	// (RFC 6710); "" for nobody.
	PriorityFrom string
	// DeliverByFrom is the net whose clients may say by when a message is to be
	// delivered (RFC 2852), "" for nobody; DeliverByLeast the shortest time that they
	// may give for one that is to go back then, whole seconds.
	DeliverByFrom  string
	DeliverByLeast time.Duration
	// Extensions says whose clients are offered an extension, by a net: DSN, CHUNKING,
	// PIPELINING or SMTPUTF8. Those that are not named are offered to all, and those of a
	// net that there is not, as "off", to nobody.
	Extensions map[string]string
	// Logins are who may log in, by the names that Policy.Logins know; none: nobody.
	Logins []string
	// Submission completes the mail of clients that write it; nil: all is relayed.
	Submission *Submission
	// Own is what it does unlike the others.
	Own ListenerOptions
}

// ListenerOptions are what a listener does unlike others. Zero means as they do.
type ListenerOptions struct {
	// Greeting is what clients hear first. It begins with a host name, and has the word
	// ESMTP in it.
	Greeting string
	// BareLF is the net whose clients may end lines with LF alone. What they send is
	// mended before anybody sees it.
	BareLF string
	// Once is the net whose clients' messages are taken once, though they lose our answer
	// and send them again; "off" for nobody. Those of logins are, where it does not say off.
	Once string
	// Message, Recipients and PerClient are as in Limits; PerClient counts connections to
	// this listener.
	Message    int64
	Recipients int
	PerClient  int
}

// TLSMode says what a listener does about TLS.
type TLSMode string

// The modes of TLS.
const (
	TLSOff      TLSMode = "off"
	TLSOffer    TLSMode = "offer"    // STARTTLS (RFC 3207)
	TLSRequire  TLSMode = "require"  // no MAIL before STARTTLS
	TLSImplicit TLSMode = "implicit" // from the first octet on (RFC 8314)
)

// Limits bound what clients may do. Zero means the default.
type Limits struct {
	// Message is the largest content in bytes; 50 MB.
	Message int64
	// Recipients per message; 1000.
	Recipients int
	// Connections at a time, over all listeners; 2000.
	Connections int
	// PerClient are connections at a time from one IPv4 address or one IPv6
	// network of 64 bits; 50.
	PerClient int
	// Received is how many Received fields a message may bring; 50.
	Received int
	// CommandLine is the longest command line in octets; 2048.
	CommandLine int
	// LineIn is the longest line of content in octets; 1 MB.
	LineIn int
	// Idle is how long a client may be silent; 300 s.
	Idle time.Duration
	// Errors in a row end a connection; 20.
	Errors int
}

func (l Limits) withDefaults() Limits {
	setDefault(&l.Message, 50_000_000)
	setDefault(&l.Recipients, 1000)
	setDefault(&l.Connections, 2000)
	setDefault(&l.PerClient, 50)
	setDefault(&l.Received, 50)
	setDefault(&l.CommandLine, 2048)
	setDefault(&l.LineIn, 1_000_000)
	setDefault(&l.Idle, 300*time.Second)
	setDefault(&l.Errors, 20)
	return l
}

func setDefault[T comparable](v *T, d T) {
	if *v == *new(T) {
		*v = d
	}
}

// complete checks the options and fills in the defaults.
func (o *Options) complete() error {
	if o.Store == nil && o.Queue != nil {
		o.Store = replicated{o.Queue}
	}
	if o.Store == nil || o.Policy.Env == nil || o.Hostname == "" {
		return errors.New("smtp: Queue, Policy.Env and Hostname are required")
	}
	for i := range o.Listeners {
		l := &o.Listeners[i]
		setDefault(&l.TLS, TLSOff)
		switch l.TLS {
		case TLSOff:
		case TLSOffer, TLSRequire, TLSImplicit:
			if l.Config == nil {
				l.Config = o.TLS
			}
			if l.Config == nil {
				return fmt.Errorf("listener %s: tls: %s needs a certificate", l.Name, l.TLS)
			}
		default:
			return fmt.Errorf("listener %s: tls: invalid value %q; expected off, offer, require or implicit", l.Name, l.TLS)
		}
	}
	o.Limits = o.Limits.withDefaults()
	if o.Postmaster.IsNull() {
		o.Postmaster = mail.Address{Local: "postmaster", Domain: o.Hostname}
	}
	if o.Listen == nil {
		o.Listen = func(address string) (net.Listener, error) { return net.Listen("tcp", address) }
	}
	if o.Reverse == nil {
		o.Reverse = func(context.Context, netip.Addr) (string, error) { return "", nil }
	}
	if o.Pressed == nil {
		o.Pressed = func() bool { return false }
	}
	if o.Crowded == nil {
		o.Crowded = func(net.Conn) bool { return false }
	}
	if o.Refused == nil {
		o.Refused = func(Refusal) {}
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
