package notify

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"quorumta/delivery/limit"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/security/tlspolicy"
)

// directConnectTimeout limits the connection to one address, and upstreamTimeout the attempt at an upstream that is not
// the last. Both leave time for the alternatives.
const (
	directConnectTimeout = 10 * time.Second
	upstreamTimeout      = 20 * time.Second
)

// DirectSender delivers a small message that the node has written, without the queue. It holds the delivery rules
// of one configuration, and is safe for concurrent use.
//
// It uses the configured routers, credentials, TLS policies and signing keys, but makes only one attempt and records
// nothing. Its connections are separate from those of queued mail, so they neither wait for a backoff nor affect a
// circuit breaker. Only the budget of failed logins is shared.
type DirectSender struct {
	Router     *route.Table
	Transports map[string]site.Transport
	Sites      site.Options
	// LoginBudget, TLS and Outgoing may be nil. LoginBudget returns the budget of queued mail.
	LoginBudget func() *limit.LoginBudget
	TLS         *tlspolicy.Checker
	Outgoing    *outgoing.Rules
}

// Send delivers a message to a recipient, or to all members if it is an alias. It returns the number of
// addresses that have accepted the message, and the errors of the others.
func (s *DirectSender) Send(ctx context.Context, from, to mail.Address, content []byte, purpose limit.Purpose) (accepted int, err error) {
	input := &policy.Input{ClientIP: netip.AddrFrom4([4]byte{127, 0, 0, 1}), Sender: from, Rcpt: to, Size: int64(len(content)), Recipients: 1}
	input.Header = func() (map[string]string, error) { return header.ValuesByName(content), nil }
	err = errors.Join(s.rewriteAddress(input, &input.Sender, rewrite.EnvelopeFrom), s.rewriteAddress(input, &input.Rcpt, rewrite.EnvelopeTo))
	if err != nil {
		return 0, err
	}
	options := s.siteOptions(purpose)
	options.ConnectTimeout = directConnectTimeout
	sites := site.New(options)
	sites.SetTransports(s.Transports)
	var random [5]byte
	_, _ = rand.Read(random[:]) // it never fails
	id := mail.NewMessageID(time.Now(), 0, random)
	var failures []error
	err = s.Router.EachFinalDecision(ctx, input, func(q route.Request, d route.Decision) {
		if d.Kind == route.Deliver { // EachFinalDecision looks up no hosts
			inherited := d.Handling
			d = s.Router.Route(ctx, q)
			d.Handling = inherited
		}
		routed := *q.Input
		routed.Data = d.Handling.Data
		delivery := directDelivery{
			DirectSender: s, sites: sites, id: id, content: content, decision: d, address: routed.Rcpt, input: s.Router.VariablesFor(d.Router, &routed),
		}
		if err := delivery.deliver(ctx); err != nil {
			failures = append(failures, err)
			return
		}
		accepted++
	})
	err = errors.Join(append(failures, err)...)
	if accepted == 0 && err == nil {
		return 0, errDiscarded
	}
	return accepted, err
}

// siteOptions returns the options for the connections of one message.
func (s *DirectSender) siteOptions(why limit.Purpose) site.Options {
	options := s.Sites
	options.LoginPurpose = why
	if s.LoginBudget != nil {
		options.Logins = s.LoginBudget()
	}
	return options
}

// rewriteAddress applies the rewrite rules that queued mail passes when it is accepted.
func (s *DirectSender) rewriteAddress(input *policy.Input, address *mail.Address, place rewrite.Place) error {
	if s.Outgoing == nil {
		return nil
	}
	steps, err := s.Outgoing.Rewrites.Rewrite(input, *address, place, false)
	if len(steps) > 0 {
		*address = steps[len(steps)-1].Address
	}
	return err
}

var errDiscarded = errors.New("the routers discard mail for this recipient")

// directDelivery is the delivery to one routed address.
type directDelivery struct {
	*DirectSender
	sites    *site.Set
	id       mail.MessageID
	content  []byte
	address  mail.Address
	input    *policy.Input
	decision route.Decision
	prepared outgoing.Prepared
}

// Open implements transport.Source.
func (a *directDelivery) Open() (io.ReadCloser, error) { return a.prepared.Open() }

// PolicyInput implements transport.Source.
func (a *directDelivery) PolicyInput(int) *policy.Input { return a.input }

// deliver tries the upstreams in order until one accepts the message.
func (a *directDelivery) deliver(ctx context.Context) error {
	d := a.decision
	_, discards := a.Transports[d.Target.Transport].Local.(transport.Discard)
	if discards || d.Kind == route.Expand {
		return errDiscarded
	}
	if d.Kind != route.Deliver {
		return fmt.Errorf("cannot route the recipient: %s", d.Reply.Describe())
	}
	targets := []route.Target{d.Target}
	if d.Upstreams != nil {
		targets = d.Upstreams.Targets
	}
	last := len(targets) - 1
	for _, target := range targets[:last] {
		attemptCtx, cancel := context.WithTimeout(ctx, upstreamTimeout)
		err := a.sendTo(attemptCtx, target)
		cancel()
		if err == nil {
			return nil
		}
	}
	return a.sendTo(ctx, targets[last])
}

// sendTo runs one transaction with a target.
func (a *directDelivery) sendTo(ctx context.Context, target route.Target) error {
	target, err := a.sites.WithEgress(target, a.input, a.id)
	if err != nil {
		return err
	}
	target.LookupTLSPolicy(ctx, a.TLS, &mail.Envelope{})
	conn, failure := a.sites.Site(target, site.Origin{}).Connect(ctx, nil)
	if failure != nil {
		return fmt.Errorf("router %s: %s", a.decision.Router, failure.Reply.Describe())
	}
	defer conn.Close(ctx)
	a.prepared, err = a.prepare(ctx, a.Outgoing, target, conn.Peer())
	if err != nil { // the message may be about the missing key, so it is sent unsigned
		a.prepared, err = a.prepare(ctx, &outgoing.Rules{Rewrites: a.rewrites()}, target, conn.Peer())
	}
	if err != nil {
		return err
	}
	defer a.prepared.Close()
	m := transport.Message{
		ID: a.id, From: a.prepared.From, Recipients: []mail.Recipient{{Address: a.address}},
		Size: a.prepared.Size, Content: a.prepared.Content, Source: a, NoChunking: true,
	}
	m.UTF8 = needsUTF8(a.content)
	m.EightBit = m.UTF8
	if err := a.Outgoing.RewriteRecipients(target.Transport, m.Recipients, a.PolicyInput, m.UTF8); err != nil {
		return err
	}
	if err := runTransaction(ctx, conn, &m); err != nil {
		return fmt.Errorf("router %s: %w", a.decision.Router, err)
	}
	return nil
}

// needsUTF8 reports whether a notification has an internationalized address in its header.
func needsUTF8(content []byte) bool {
	return slices.ContainsFunc(content, func(b byte) bool { return b > 127 })
}

// runTransaction sends m, and returns an error unless it was accepted.
func runTransaction(ctx context.Context, conn transport.Conn, m *transport.Message) error {
	result, err := conn.Send(ctx, m)
	if result.AnyDelivered() {
		return nil
	}
	if err == nil {
		return errors.New(firstRejection(result))
	}
	return err
}

// rewrites returns the rewrite rules, if there are any.
func (s *DirectSender) rewrites() rewrite.Rules {
	if s.Outgoing == nil {
		return nil
	}
	return s.Outgoing.Rewrites
}

// prepare returns the message as rules change and sign it.
func (a *directDelivery) prepare(ctx context.Context, rules *outgoing.Rules, target route.Target, peer transport.Peer) (outgoing.Prepared, error) {
	input := *a.input
	input.IsDSN = true // signing rules recognize the relay's own mail by this
	handling := a.decision.Handling
	return rules.Prepare(ctx, outgoing.Input{
		ID: a.id, Content: bytes.NewReader(a.content), Size: int64(len(a.content)),
		Open:        func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(a.content)), nil },
		PolicyInput: &input, From: handling.ReturnPath(input.Sender), FinalDelivery: peer.FinalDelivery,
		Add: handling.Add, Remove: handling.Remove, Now: time.Now(), Transport: target.Transport,
	})
}

// firstRejection returns the reply that ended a failed transaction.
func firstRejection(r transport.Result) string {
	for _, reply := range slices.Concat([]mail.Reply{r.Mail}, r.Rcpts, []mail.Reply{r.Data, r.Final}, r.Finals) {
		if reply.Code >= 400 {
			return reply.String()
		}
	}
	return "the next hop did not confirm the message"
}
