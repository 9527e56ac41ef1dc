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

// udpSize is the answer size that crosses nearly all paths unfragmented.
const udpSize = 1232

// errMangled is an answer whose question has other capitals than ours.
var errMangled = errors.New("response changed the case of the query name")

// askServers asks each server in turn, as often as the settings say, beginning
// with the one that answered last; trusted says whether that one's AD bit is
// believed.
func (r *Resolver) askServers(ctx context.Context, s *Settings, q question) (m *dns.Msg, trusted bool, err error) {
	var faults []error
	servers, how := s.servers.current(time.Now()), s.currentManner()
	turns := s.order.of(servers, how.rotate, time.Now())
	for try := range how.tries {
		faults = faults[:0]
		for _, server := range turns {
			m, err := r.askServer(ctx, how.timeout, server, q, try > 0)
			if err == nil {
				s.order.noteReply(server)
				return m, server.trusted, nil
			}
			if ctx.Err() != nil {
				return nil, false, ctx.Err()
			}
			s.order.failed(server, time.Now())
			err = fmt.Errorf("server %s: %w", server.address, err)
			if errors.Is(err, ErrBogus) {
				return nil, false, fmt.Errorf("%w: %w", ErrTemporary, err)
			}
			faults = append(faults, err)
		}
	}
	// What they are is for readers: a server's time-out is not the caller's.
	return nil, false, fmt.Errorf("%w: %s", ErrTemporary, errors.Join(faults...))
}

// askServer asks with EDNS0, and without where the server does not know it (RFC
// 6891, section 7). A trusted one is asked what it has validated: by the AD bit
// (RFC 6840, section 5.7), and by DO for those that are older than it. A plain
// question is one that gets through where EDNS0 is dropped on the way; trusted
// servers get none, as those that need DO would call everything insecure.
func (r *Resolver) askServer(ctx context.Context, timeout time.Duration, to server, q question, plain bool) (*dns.Msg, error) {
	m := new(dns.Msg)
	m.SetQuestion(capitals(q.name), q.qtype)
	m.AuthenticatedData = to.trusted
	if !plain || to.trusted {
		m.SetEdns0(udpSize, to.trusted)
	}
	reply, err := r.converse(ctx, timeout, to, m)
	if err == nil && len(m.Extra) > 0 && slices.Contains([]int{dns.RcodeFormatError, dns.RcodeNotImplemented, dns.RcodeBadVers}, reply.Rcode) {
		m.Extra = nil
		reply, err = r.converse(ctx, timeout, to, m)
	}
	if err != nil {
		return nil, err
	}
	if reply.Rcode == dns.RcodeServerFailure && to.trusted && r.unchecked(ctx, timeout, to, m, q) {
		return nil, fmt.Errorf("%w%s", ErrBogus, reasons(reply))
	}
	return reply, judge(reply, q)
}

// converse asks over UDP, and over TCP where the answer was cut short.
func (r *Resolver) converse(ctx context.Context, timeout time.Duration, to server, m *dns.Msg) (*dns.Msg, error) {
	m.Id = dns.Id()
	reply, err := r.exchange(ctx, timeout, to, "udp", m)
	if err == nil && reply.Truncated || errors.Is(err, errMangled) {
		m.Id = dns.Id()
		reply, err = r.exchange(ctx, timeout, to, "tcp", m)
	}
	return reply, err
}

// reasons are what a server says of its failure (RFC 8914), for readers only:
// nothing vouches for it.
func reasons(reply *dns.Msg) (text string) {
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

// unchecked reports whether the server has an answer that it held back: one
// that it gives when it is told not to validate (RFC 4035, section 3.2.2). The
// answer is used for nothing else.
func (r *Resolver) unchecked(ctx context.Context, timeout time.Duration, to server, m *dns.Msg, q question) bool {
	again := m.Copy()
	again.Id = dns.Id()
	again.CheckingDisabled = true
	reply, err := r.exchange(ctx, timeout, to, "udp", again)
	return err == nil && (reply.Truncated || judge(reply, q) == nil)
}

// exchange asks one server once, from a port that the kernel draws, and takes
// the answer from nobody else. Over UDP what does not answer the question is
// passed over: it may be late, or forged (RFC 5452, section 9.1).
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
		return nil, ended(ctx, err)
	}
	for {
		reply, err := conn.ReadMsg()
		if err != nil {
			return nil, ended(ctx, err)
		}
		if err = checkReply(reply, m, network); err == nil || network == "tcp" || errors.Is(err, errMangled) {
			return reply, err
		}
	}
}

// ended says what closed the connection.
func ended(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return errors.New("query timed out")
	}
	return err
}

// checkReply reports whether a message answers a question. Over UDP the capitals
// must be ours, which somebody who sees none of our questions has to guess; a
// server that changes them is asked over TCP.
func checkReply(reply, m *dns.Msg, network string) error {
	if reply.Id != m.Id || !reply.Response || reply.Opcode != m.Opcode {
		return errors.New("reply is not a response to the query")
	}
	if len(reply.Question) == 0 && reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError {
		return nil // who cannot read a question cannot repeat it
	}
	if len(reply.Question) != 1 {
		return errors.New("response does not have exactly one question")
	}
	is, want := reply.Question[0], m.Question[0]
	switch {
	case is.Qtype != want.Qtype || is.Qclass != want.Qclass || !strings.EqualFold(is.Name, want.Name):
		return errors.New("response does not match the query")
	case is.Name != want.Name && network == "udp":
		return errMangled
	}
	return nil
}

// capitals writes each letter of a name as it falls.
func capitals(name string) string {
	coins := make([]byte, len(name))
	_, _ = rand.Read(coins) // it never fails
	out := []byte(name)
	for i, c := range out {
		if 'a' <= c && c <= 'z' && coins[i]&1 == 1 {
			out[i] = c - 'a' + 'A'
		}
	}
	return string(out)
}
