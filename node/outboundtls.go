package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/config"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/intake"
	"quorumta/security/mtasts"
	"quorumta/security/tlspolicy"
	"quorumta/security/tlsrpt"
)

// outboundTLS holds a node's outbound TLS policies and reports. It is safe for concurrent use.
//
// Nodes share MTA-STS policies and the counts for TLS reports (RFC 8460) through the queue's key-value entries.
type outboundTLS struct {
	queue    *queue.Queue
	log      *slog.Logger
	resolver atomic.Pointer[dns.Resolver]
	sts      *mtasts.Source
	reports  *tlsrpt.Reporter
	sessions metric.Int64Counter
}

// newOutboundTLS returns an outboundTLS. Set must be called before any other method.
func newOutboundTLS(q *queue.Queue, log *slog.Logger, meter metric.Meter) (*outboundTLS, error) {
	s := &outboundTLS{queue: q, log: log, reports: tlsrpt.NewReporter()}
	var err error
	s.sessions, err = meter.Int64Counter("quorumta_delivery_tls_sessions_total",
		metric.WithDescription("Outbound sessions with MX hosts. The result is ok or a TLS failure type from RFC 8460; by policy, result"))
	if err != nil {
		return nil, err
	}
	s.sts = mtasts.New(mtasts.Options{TXT: s.lookupTXT, Dial: s.dial, Shared: stsCache{q}, Log: log})
	return s, nil
}

// Configure applies the resolver and the TLS report settings of f.
func (s *outboundTLS) Configure(f *config.File, resolver *dns.Resolver) {
	s.resolver.Store(resolver)
	if f.TLSReports.From == (config.Address{}) {
		s.reports.Set(tlsrpt.Options{})
		return
	}
	from := mail.Address(f.TLSReports.From)
	contact := f.TLSReports.Contact
	if contact == "" {
		contact = from.String()
	}
	s.reports.Set(tlsrpt.Options{
		From: from.String(), Contact: contact, Submitter: strings.ToLower(f.Hostname), Node: f.Node,
		TXT: s.lookupTXT, Submit: s.submitReport, Dial: s.dial, Ledger: newTLSReportLedger(s.queue), Log: s.log,
	})
}

// Checker returns a TLS policy checker that uses resolver and the shared MTA-STS cache.
func (s *outboundTLS) Checker(resolver *dns.Resolver) *tlspolicy.Checker {
	return &tlspolicy.Checker{Resolver: resolver, STS: s.sts, RecordSession: s.countSession}
}

// countSession records an outbound session in the metrics and TLS reports.
func (s *outboundTLS) countSession(x tlsrpt.Session) {
	result := "ok"
	if x.Failed != nil {
		result = string(x.Failed.Result)
	}
	s.sessions.Add(context.Background(), 1, metric.WithAttributes(
		attribute.String("policy", string(x.Policy.Type)), attribute.String("result", result)))
	s.reports.Count(x)
}

// Run refreshes policies and sends reports until ctx ends.
func (s *outboundTLS) Run(ctx context.Context) error {
	refreshed := make(chan error, 1)
	go func() { refreshed <- s.sts.Run(ctx) }()
	err := s.reports.Run(ctx)
	if e := <-refreshed; err == nil {
		err = e
	}
	return err
}

// lookupTXT returns the TXT records of name. A missing name or record is not an error.
func (s *outboundTLS) lookupTXT(ctx context.Context, name string) ([]string, error) {
	texts, _, err := s.resolver.Load().LookupTXT(ctx, name)
	if errors.Is(err, dns.ErrNotFound) || errors.Is(err, dns.ErrNoData) {
		return nil, nil
	}
	return texts, err
}

// dial connects to a web server, using the resolver that routes mail.
func (s *outboundTLS) dial(ctx context.Context, network, address string) (net.Conn, error) {
	return s.resolver.Load().DialContext(ctx, network, address)
}

// submitReport queues a TLS report for delivery.
func (s *outboundTLS) submitReport(ctx context.Context, from, to string, content []byte) error {
	sender, err := mail.ParseAddress(from)
	if err != nil {
		return err
	}
	recipient, err := mail.ParseAddress(to)
	if err != nil {
		return err
	}
	upload, err := s.queue.Begin(ctx, nil, nil, func(mail.MessageID) []byte { return nil })
	if err != nil {
		return err
	}
	if _, err := upload.Write(content); err != nil {
		upload.Abort()
		return err
	}
	_, err = upload.Commit(intake.Submission{
		Envelope: mail.Envelope{
			From: sender, Recipients: []mail.Recipient{{Address: recipient, Notify: mail.NotifyNever}},
			TLSOptional: true,
		},
		Subject: "Report Domain",
	})
	return err
}
