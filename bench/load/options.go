package load

import (
	"context"
	"errors"
	"net"
	"time"
)

// Options configures a load. Zero values have defaults only where noted.
type Options struct {
	// Targets are the nodes, host:port. Sessions are spread over them evenly.
	Targets []string
	// Sessions is the number of concurrent connections; 0 means 50.
	Sessions int
	// Rate is the total messages per second; 0 means as fast as possible. Overdue messages are sent
	// immediately, so a stall does not reduce the load.
	Rate float64
	// The run ends at Duration or Count, whichever comes first; 0 means no limit. It also ends with the
	// context. Messages in progress are finished.
	Duration time.Duration
	Count    int64
	// Size is the message size in bytes, including the header; 0 means 10 KB.
	Size int
	// Recipients is the number of recipients per message; 0 means 1.
	Recipients int
	// Domains are the recipient domains, used in turn; nil means sink.example.
	Domains []string
	// From is the reverse-path; "" means load@bench.example.
	From string
	// DSN adds the result of DSNParameters to MAIL and RCPT.
	DSN bool
	// PerConnection is the number of messages per connection; 0 means 100.
	PerConnection int
	// ConnectTimeout covers connect, greeting and EHLO together; 0 means 1 s.
	ConnectTimeout time.Duration
	// CommandTimeout covers the replies up to 354; 0 means 10 s.
	CommandTimeout time.Duration
	// DotTimeout covers the content and the reply to the final dot; 0 means 60 s.
	DotTimeout time.Duration
	// OnRecord, if not nil, is called with the outcome of each message. Calls come from the sessions'
	// goroutines, one at a time.
	OnRecord func(Record)
	// Sign, if not nil, returns the signature headers for a From header and a body. The load then reuses a few
	// bodies, each signed once before the run.
	Sign func(from, body string) (fields string, err error)
	// Dial opens the connections; nil means plain TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
}

// Class is the outcome of a message.
type Class string

// Values of Class.
const (
	// Acknowledged means a 2xx reply to the final dot.
	Acknowledged Class = "acknowledged"
	// Transient means a 4xx reply to the final dot, or an earlier one and no target that would accept the
	// message.
	Transient Class = "4xx"
	// Permanent means a 5xx reply at any stage.
	Permanent Class = "5xx"
	// Unknown means that the connection broke or timed out after the final dot.
	Unknown Class = "unknown"
	// Unsent means that the run ended before any target responded.
	Unsent Class = "unsent"
)

// Record is the outcome of one message.
type Record struct {
	// ID is the run ID, "-" and the message number. It appears in the X-Bench-ID header and, with
	// "@bench.example", in the Message-ID.
	ID    string `json:"id"`
	Class Class  `json:"class"`
	// QueueID is the ID in the reply to the final dot, if any.
	QueueID string `json:"queue_id,omitempty"`
	// Target is the node that determined the outcome, or "" if none responded.
	Target string `json:"target,omitempty"`
	// Stage is the stage of the last reply: connect, mail, rcpt, data or dot.
	Stage string `json:"stage,omitempty"`
	// Code and Reply are the last reply; Reply is "" when acknowledged.
	Code  int    `json:"code,omitempty"`
	Reply string `json:"reply,omitempty"`
	// To lists all recipients, and Refused those that were refused.
	To      []string `json:"to"`
	Refused []string `json:"refused,omitempty"`
	// StartedAt is when the first attempt started, and FirstTarget is its target.
	StartedAt   time.Time `json:"began,omitzero"`
	FirstTarget string    `json:"first,omitempty"`
	// SentAt is when the final dot was written, or zero if it was not.
	SentAt time.Time `json:"sent,omitzero"`
	// At is when the outcome became known.
	At time.Time `json:"at"`
	// LatencyMicros is the time from SentAt to the reply, in microseconds.
	LatencyMicros int64 `json:"took_us,omitempty"`
	// Attempts counts the attempts, each at one target.
	Attempts int `json:"tries"`
}

var errNoTargets = errors.New("no targets; specify the SMTP addresses of the nodes as host:port")

// withDefaults fills in the defaults. It fails if there are no targets.
func (o Options) withDefaults() (Options, error) {
	if len(o.Targets) == 0 {
		return o, errNoTargets
	}
	o.Sessions = defaultTo(o.Sessions, 50)
	o.Size = defaultTo(o.Size, 10_000)
	o.Recipients = defaultTo(o.Recipients, 1)
	o.PerConnection = defaultTo(o.PerConnection, 100)
	o.From = defaultTo(o.From, "load@bench.example")
	o.ConnectTimeout = defaultTo(o.ConnectTimeout, time.Second)
	o.CommandTimeout = defaultTo(o.CommandTimeout, 10*time.Second)
	o.DotTimeout = defaultTo(o.DotTimeout, time.Minute)
	if len(o.Domains) == 0 {
		o.Domains = []string{"sink.example"}
	}
	if o.OnRecord == nil {
		o.OnRecord = func(Record) {}
	}
	if o.Dial == nil {
		var d net.Dialer
		o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			return d.DialContext(ctx, "tcp", address)
		}
	}
	return o, nil
}

// defaultTo returns fallback if v is zero, and otherwise v.
func defaultTo[T comparable](v, fallback T) T {
	var zero T
	if v == zero {
		return fallback
	}
	return v
}
