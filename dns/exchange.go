package dns

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// udpSize is the EDNS0 payload size that avoids fragmentation on nearly all paths.
const udpSize = 1232

// errCaseMismatch means that a response did not preserve the letter case of the query name.
var errCaseMismatch = errors.New("the DNS response changed the letter case of the query name")

// queryServers tries each server in turn, for the configured number of rounds, and returns the first usable
// response. trusted reports whether that server's AD bit can be trusted.
func (r *Resolver) queryServers(ctx context.Context, s *Settings, q question) (m *dns.Msg, trusted bool, err error) {
	var errs []error
	servers := s.servers.current(time.Now())
	opts := s.currentQueryOptions()
	ordered := s.order.arrange(servers, opts.rotate, time.Now())
	for try := range opts.tries {
		errs = errs[:0]
		for _, server := range ordered {
			m, err := r.queryServer(ctx, opts.timeout, server, q, try > 0)
			if errors.Is(err, errCaseMismatch) { // the random port and ID still protect the query
				server.ignoresCase = true
				m, err = r.queryServer(ctx, opts.timeout, server, q, try > 0)
				if err == nil {
					s.order.recordIgnoresCase(server, time.Now())
				}
			}
			if err == nil {
				s.order.recordReply(server)
				return m, server.trusted, nil
			}
			if ctx.Err() != nil {
				return nil, false, ctx.Err()
			}
			s.order.recordFailure(server, time.Now())
			err = fmt.Errorf("server %s: %w", server.address, err)
			if errors.Is(err, ErrBogus) {
				return nil, false, fmt.Errorf("%w: %w", ErrTemporary, err)
			}
			errs = append(errs, err)
		}
	}
	// The causes are not wrapped, so that a server's timeout is not mistaken for the caller's.
	return nil, false, fmt.Errorf("%w: %s", ErrTemporary, errors.Join(errs...))
}

// queryServer sends q to one server and validates the response. It uses EDNS0 and retries without it if the
// server does not support it (RFC 6891, section 7). Queries to a trusted server set AD (RFC 6840, section
// 5.7), and DO for older servers.
//
// plain omits EDNS0, for paths that drop such packets. It is ignored for trusted servers, because those that
// need DO would report every answer as insecure.
func (r *Resolver) queryServer(ctx context.Context, timeout time.Duration, to server, q question, plain bool) (*dns.Msg, error) {
	m := new(dns.Msg)
	m.SetQuestion(q.name, q.qtype)
	if !to.ignoresCase {
		m.Question[0].Name = randomizeCase(q.name)
	}
	m.AuthenticatedData = to.trusted
	if !plain || to.trusted {
		m.SetEdns0(udpSize, to.trusted)
	}
	reply, err := r.exchangeWithFallback(ctx, timeout, to, m)
	if err == nil && len(m.Extra) > 0 && slices.Contains([]int{dns.RcodeFormatError, dns.RcodeNotImplemented, dns.RcodeBadVers}, reply.Rcode) {
		m.Extra = nil
		reply, err = r.exchangeWithFallback(ctx, timeout, to, m)
	}
	if err != nil {
		return nil, err
	}
	if reply.Rcode == dns.RcodeServerFailure && to.trusted && r.answersWithoutValidation(ctx, timeout, to, m, q) {
		return nil, fmt.Errorf("%w%s", ErrBogus, extendedErrors(reply))
	}
	return reply, validateResponse(reply, q)
}

// exchangeWithFallback sends m over UDP, and again over TCP if the response is truncated or changes the case
// of the name. If TCP fails in the second case, the error wraps errCaseMismatch.
func (r *Resolver) exchangeWithFallback(ctx context.Context, timeout time.Duration, to server, m *dns.Msg) (*dns.Msg, error) {
	m.Id = dns.Id()
	reply, err := r.exchange(ctx, timeout, to, "udp", m)
	mismatch := errors.Is(err, errCaseMismatch)
	if (err == nil && reply.Truncated) || mismatch {
		m.Id = dns.Id()
		reply, err = r.exchange(ctx, timeout, to, "tcp", m)
	}
	if mismatch && err != nil {
		return nil, fmt.Errorf("%w, and the retry over TCP failed: %w", errCaseMismatch, err)
	}
	return reply, err
}

// extendedErrors formats the response's extended DNS errors (RFC 8914) as a suffix for an error message. They
// are unauthenticated and only for display.
func extendedErrors(reply *dns.Msg) (text string) {
	opt := reply.IsEdns0()
	if opt == nil {
		return ""
	}
	for _, option := range opt.Option {
		if e, ok := option.(*dns.EDNS0_EDE); ok && len(text) < 100 {
			text += ", " + strings.ToLower(dns.ExtendedErrorCodeToString[e.InfoCode])
			if e.ExtraText != "" {
				text += fmt.Sprintf(" (%.80q)", e.ExtraText)
			}
		}
	}
	return text
}

// answersWithoutValidation reports whether the server answers the query when validation is disabled (RFC 4035,
// section 3.2.2), which shows that its SERVFAIL was a DNSSEC failure. That answer is discarded.
func (r *Resolver) answersWithoutValidation(ctx context.Context, timeout time.Duration, to server, m *dns.Msg, q question) bool {
	retry := m.Copy()
	retry.Id = dns.Id()
	retry.CheckingDisabled = true
	reply, err := r.exchange(ctx, timeout, to, "udp", retry)
	return err == nil && (reply.Truncated || validateResponse(reply, q) == nil)
}

// exchange sends one query to one server from an ephemeral port and accepts a response only from that server.
// UDP responses that do not match the query are ignored, since they may be late or forged (RFC 5452, section
// 9.1).
func (r *Resolver) exchange(ctx context.Context, timeout time.Duration, to server, network string, m *dns.Msg) (reply *dns.Msg, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer func() { r.metrics.countQuery(ctx, network, err) }()
	client := dns.Client{Net: network}
	conn, err := client.DialContext(ctx, to.address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	conn.UDPSize = udpSize
	if err := conn.WriteMsg(m); err != nil {
		return nil, timeoutOr(ctx, err)
	}
	for {
		reply, err := conn.ReadMsg()
		if err != nil {
			return nil, timeoutOr(ctx, err)
		}
		err = checkReply(reply, m, network)
		if errors.Is(err, errCaseMismatch) && to.ignoresCase {
			err = nil
		}
		if err == nil || network == "tcp" || errors.Is(err, errCaseMismatch) {
			return reply, err
		}
	}
}

// timeoutOr returns a timeout error if the deadline of ctx has passed, and err otherwise.
func timeoutOr(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return errors.New("query timed out")
	}
	return err
}

// checkReply returns an error unless reply is a response to the query m. Over UDP the name must keep our
// randomized case, which an off-path attacker would have to guess. A server that changes the case is queried
// over TCP if it can be.
func checkReply(reply, m *dns.Msg, network string) error {
	if reply.Id != m.Id || !reply.Response || reply.Opcode != m.Opcode {
		return errors.New("the DNS server's reply is not a response to the query")
	}
	if len(reply.Question) == 0 && reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError {
		return nil // a server that cannot parse the question cannot echo it
	}
	if len(reply.Question) != 1 {
		return errors.New("the DNS response is malformed: its question section must have exactly one entry")
	}
	got := reply.Question[0]
	want := m.Question[0]
	switch {
	case got.Qtype != want.Qtype || got.Qclass != want.Qclass || !strings.EqualFold(got.Name, want.Name):
		return errors.New("the DNS response does not match the query")
	case got.Name != want.Name && network == "udp":
		return errCaseMismatch
	}
	return nil
}

// randomizeCase gives each letter of a lowercase name a random case (DNS 0x20 encoding).
func randomizeCase(name string) string {
	random := make([]byte, len(name))
	_, _ = rand.Read(random) // never fails
	out := []byte(name)
	for i, c := range out {
		if 'a' <= c && c <= 'z' && random[i]&1 == 1 {
			out[i] = c - 'a' + 'A'
		}
	}
	return string(out)
}
