package importcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/delivery/verify"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/migrate"
	"quorumta/node/compile"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/smtp/rules"
)

// evaluator determines what a configuration would do with a probe or a logged recipient. It is not safe for
// concurrent use.
type evaluator struct {
	file     *config.File
	resolver *resolver
	opened   *compile.OpenedTables
	// connect and rcpt are the policy rules of those two SMTP stages.
	connect, rcpt []rules.Rule
	table         *route.Table
	rewrites      rewrite.Rules
	sources       policy.Sources
	// outgoing holds the rewrites and header edits, and message the content of the current probe, if there is one.
	outgoing outgoing.Rules
	message  string
	// current is the recipient being evaluated. The old relay's reply shows what DNS and the blocklists
	// answered at the time.
	current *migrate.LogRecipient
	// unknowns collects the information missing from the logs on which the current result depends.
	unknowns map[string]bool
}

// newEvaluator builds the policy rules, rewrite rules and routers of f. Evaluation performs DNS queries but
// sends no mail. For probing, blocklists and SPF are queried and the routers do not resolve next hops.
func newEvaluator(f *config.File, probing bool) (*evaluator, error) {
	j := &evaluator{file: f, unknowns: map[string]bool{}, resolver: &resolver{canonical: map[string]string{}}}
	settings, err := compile.DNS(f)
	if err != nil {
		return nil, err
	}
	meter := noop.NewMeterProvider().Meter("")
	j.resolver.Resolver, err = dns.New(settings, 0, meter)
	if err != nil {
		return nil, err
	}
	tables, err := compile.NewTableCache(meter)
	if err != nil {
		return nil, err
	}
	j.opened, err = tables.Open(f)
	if err != nil {
		return nil, err
	}
	j.connect, err = compile.Stage(f, f.Policy.Connect, config.ConnectVariableGroups()...)
	if err != nil {
		return nil, err
	}
	j.rcpt, err = compile.Stage(f, f.Policy.RCPT)
	if err != nil {
		return nil, err
	}
	j.rewrites, err = compile.Rewrites(f)
	if err != nil {
		return nil, err
	}
	j.outgoing.Rewrites = j.rewrites
	j.outgoing.Edits, err = compile.HeaderEdits(f)
	if err != nil {
		return nil, err
	}
	options := route.Options{Resolver: j.resolver}
	if probing {
		options.Resolver = stubResolver{}
	}
	j.table, err = compile.Routers(f, options, j.opened.Tables, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	j.sources = j.policySources()
	if probing { // the old server makes these queries now, too
		j.sources.DNSBL = j.resolver.blocklists()
		j.sources.SPF = j.resolver.checkSPF
	}
	return j, nil
}

// unknownPastDNS labels results that depend on DNS data that may have changed since the log was written.
const unknownPastDNS = "DNS records as they were at the time"

// unknownRates labels results that depend on how much the client has sent.
const unknownRates = "rate limits"

// policySources returns stand-ins for the external checks that policy rules can call. They infer the answer
// from the log where possible; otherwise they return a neutral answer and record it in unknowns.
func (e *evaluator) policySources() policy.Sources {
	markUnknown := func(unknown string) { e.unknowns[unknown] = true }
	return policy.Sources{
		Rejection: func(ctx context.Context, f *policy.Input) (string, error) {
			if e.current.Original == "" { // the client was rejected before it named a recipient
				return "", nil
			}
			input := *f
			input.Rcpt = e.rewriteAddress(f, f.Rcpt, rewrite.EnvelopeTo)
			return verify.RoutingRejection(ctx, e.table, &input)
		},
		AcceptsMail: func(ctx context.Context, domain string) (bool, error) {
			if strings.Contains(e.current.Rejection, "Domain not found") {
				return false, nil
			}
			accepts, err := e.resolver.TakesMail(ctx, domain)
			if !accepts {
				markUnknown(unknownPastDNS)
			}
			return accepts, err
		},
		DNSBL: func(_ context.Context, zone, _ string) (string, error) {
			if strings.Contains(e.current.Rejection, zone) {
				return "listed at the time", nil
			}
			markUnknown("block lists")
			return "", nil
		},
		SPF: func(context.Context, *policy.Input) (string, error) { markUnknown("SPF"); return "none", nil },
		RcptVerified: func(context.Context, *policy.Input) (bool, error) {
			markUnknown("address verification callouts")
			return true, nil
		},
		SenderVerified: func(context.Context, *policy.Input) (bool, error) {
			markUnknown("address verification callouts")
			return true, nil
		},
		PolicyService: func(context.Context, string, *policy.Input) (string, error) {
			markUnknown("policy services")
			return "DUNNO", nil
		},
		RateUsage: func(context.Context, string, *policy.Input) (int64, error) { markUnknown(unknownRates); return 0, nil },
	}
}

// close releases the lookup tables and the resolver.
func (e *evaluator) close() {
	e.opened.Discard()
	e.resolver.Close()
}

// servicePorts maps service names in logs to port suffixes of listener addresses.
var servicePorts = map[string]string{"submission": ":587", "submissions": ":465", "smtps": ":465"}

// listenerFor returns the name of the listener that corresponds to the logged service, or "" if there is none. It tries
// the listener's name, then its port, and for authenticated mail any listener with logins.
func (e *evaluator) listenerFor(r *migrate.LogRecipient) string {
	port := servicePorts[r.Service]
	if port == "" && r.Service != "" && strings.Trim(r.Service, "0123456789") == "" {
		port = ":" + r.Service
	}
	if port == "" {
		port = ":25"
	}
	for _, l := range e.file.Listeners {
		if l.Name == r.Service {
			return l.Name
		}
	}
	for _, l := range e.file.Listeners {
		if strings.HasSuffix(l.Address, port) && (r.Login == "" || len(l.Logins) > 0) {
			return l.Name
		}
	}
	for _, l := range e.file.Listeners {
		if r.Login != "" && len(l.Logins) > 0 {
			return l.Name
		}
	}
	return ""
}

// policyInput builds the policy variables for a logged recipient.
func (e *evaluator) policyInput(ctx context.Context, r *migrate.LogRecipient) (*policy.Input, error) {
	f := &policy.Input{ClientName: strings.ToLower(r.Name), Helo: r.Helo, Login: strings.ToLower(r.Login), TLS: r.TLS, Listener: e.listenerFor(r), Size: r.Size, Recipients: 1}
	f.ClientIP, _ = netip.ParseAddr(r.IP)
	if f.Helo == "" && r.Rejection == "" { // the log omits the HELO name, but it was accepted
		f.Helo = r.Name
		if f.Helo == "" {
			f.Helo = "[" + r.IP + "]"
		}
	}
	var err error
	f.Sender, err = mail.ParseAddress(r.Sender)
	if err != nil {
		return nil, err
	}
	f.Rcpt = mail.Address(e.file.Postmaster)
	if r.Original != "" {
		f.Rcpt, err = mail.ParseAddress(r.Original)
		if err != nil {
			return nil, err
		}
	}
	for _, a := range []*mail.Address{&f.Sender, &f.Rcpt} {
		if a.Domain == "" && a.Local != "" {
			a.Domain = e.file.Hostname
		}
	}
	f.Queries = policy.NewQueryCache(ctx, 10*time.Second, &e.sources)
	return f, nil
}

// evaluate runs the policy rules and routers for a logged recipient and returns the result.
func (e *evaluator) evaluate(ctx context.Context, r *migrate.LogRecipient) (routingResult, error) {
	clear(e.unknowns)
	e.current = r
	out := routingResult{nextHops: map[string][]hop{}}
	f, err := e.policyInput(ctx, r)
	if err != nil {
		return out, err
	}
	isPostmaster := strings.EqualFold(f.Rcpt.Local, "postmaster") && strings.EqualFold(f.Rcpt.Domain, e.file.Hostname)
	if isPostmaster { // always accepted (RFC 5321, section 4.5.1)
		f.Rcpt = mail.Address(e.file.Postmaster)
		out.decidedBy = "rule postmaster"
	}
	to := []mail.Recipient{{Address: f.Rcpt}}
	if !f.ClientIP.IsValid() && !isPostmaster { // mail from a local program has no client to check
		to[0].Address = e.rewriteAddress(f, f.Rcpt, rewrite.EnvelopeTo)
	} else if !isPostmaster {
		to, err = e.applyPolicy(f, &out)
		if err != nil || out.reply != "" {
			out.unknowns = e.sortedUnknowns()
			return out, err
		}
	}
	f.Sender = e.rewriteAddress(f, f.Sender, rewrite.EnvelopeFrom)
	out.sender = f.Sender.String()
	for _, x := range to {
		input := *f
		input.Rcpt = x.Address
		if r.Rejection == "" {
			err = cmp.Or(err, e.routeRecipient(ctx, &out, route.Request{Input: &input}, map[string]bool{}))
		}
	}
	out.unknowns = e.sortedUnknowns()
	return out, err
}

// sizeAllowanceBytes is the number of bytes that the old relay may have added to a message before logging its size.
const sizeAllowanceBytes = 2_000

// applyPolicy applies the size limit and the connect and RCPT rules, and records the decision in out. It
// returns the recipients to route, or none if the mail is rejected, deferred or discarded.
func (e *evaluator) applyPolicy(f *policy.Input, out *routingResult) ([]mail.Recipient, error) {
	if limit := int64(e.file.Limits.MessageSize); limit > 0 && f.Size > limit+sizeAllowanceBytes {
		out.decidedBy = "limits.message"
		out.reply = fmt.Sprintf("552 5.3.4 more than %d bytes", limit)
		return nil, nil
	}
	outcome, err := rules.Decide(e.connect, &policy.Input{ClientIP: f.ClientIP, ClientName: f.ClientName, Listener: f.Listener, Fields: policy.Fields{Queries: f.Queries}}, nil)
	decisions := [][]rules.EvaluatedEffects{outcome.Effects}
	if err == nil && outcome.Verdict != policy.Reject && outcome.Verdict != policy.Defer {
		f.Rcpt = e.rewriteAddress(f, f.Rcpt, rewrite.SMTP)
		f.Vars = outcome.Vars
		outcome, err = rules.Decide(e.rcpt, f, nil)
		// A recipient that no rule accepts is rejected.
		if outcome.Verdict == "" {
			outcome.Decision = outcome.IfRejected
			if outcome.Verdict == "" {
				outcome.Verdict = policy.Reject
			}
		}
		decisions[0] = append(decisions[0], outcome.Effects...)
	}
	if err != nil {
		return nil, err
	}
	out.decidedBy = "rule " + outcome.Rule
	out.held = outcome.Verdict == policy.Hold
	switch outcome.Verdict {
	case policy.Reject, policy.Defer:
		if outcome.Reply.Code == 0 {
			outcome.Reply = outcome.Verdict.Reply()
		}
		out.reply = outcome.Reply.String()
		return nil, nil
	case policy.Discard:
		return nil, nil
	}
	to := rules.Message{Recipients: []mail.Recipient{{Address: e.rewriteAddress(f, f.Rcpt, rewrite.EnvelopeTo)}}}
	return to.WithRedirects(decisions).Recipients, nil
}

// rewriteAddress returns a as rewritten by the rules for the given place. It returns a unchanged if no rule
// matches or rewriting fails.
func (e *evaluator) rewriteAddress(f *policy.Input, a mail.Address, in rewrite.Place) mail.Address {
	if steps, err := e.rewrites.Rewrite(f, a, in, true); err == nil && len(steps) > 0 {
		return steps[len(steps)-1].Address
	}
	return a
}

// sortedUnknowns returns, in sorted order, the missing information on which the last result depended.
func (e *evaluator) sortedUnknowns() []string { return slices.Sorted(maps.Keys(e.unknowns)) }

// maxRouted limits the addresses that are routed for one recipient.
const maxRouted = 10_000

// errLoop is returned when alias expansion is too deep or too large.
var errLoop = errors.New("alias loop detected")

// routeRecipient routes a recipient, expanding aliases recursively, and records the next hops or the failure in out.
// seen holds the recipients that expansions have produced, so that duplicates are skipped.
func (e *evaluator) routeRecipient(ctx context.Context, out *routingResult, q route.Request, seen map[string]bool) error {
	out.routedCount++
	if len(q.Ancestors) > 30 || out.routedCount > maxRouted {
		return errLoop
	}
	decision := e.table.Route(ctx, q)
	name := strings.ToLower(q.Input.Rcpt.String())
	switch decision.Kind {
	case route.Deliver:
		out.decidedBy = "router " + decision.Router
		for _, h := range decision.Target.Hosts {
			port := strconv.Itoa(int(h.Port))
			out.nextHops[name] = append(out.nextHops[name], hop{strings.ToLower(strings.TrimSuffix(h.Name, ".")), port}, hop{h.Addr.String(), port})
			if e.current.Program != "" && decision.Target.Configured { // a log may have the canonical name
				out.nextHops[name] = append(out.nextHops[name], hop{e.resolver.canonicalName(ctx, h.Name), port})
			}
		}
		if len(decision.Target.Hosts) == 0 {
			out.nextHops[name] = append(out.nextHops[name], hop{})
		}
		out.usedDNS = out.usedDNS || !decision.Target.Configured
		out.routes = append(out.routes, migrate.ProbeRoute{Address: name, Hop: e.firstHop(decision.Target)})
		if e.message != "" && len(decision.Target.Hosts) > 0 {
			return e.addOutboundForm(ctx, out, q.Input, &decision)
		}
	case route.Expand:
		out.decidedBy = "router " + decision.Router
		delete(seen, recipient.DedupKey(q.Input.Rcpt, q.Item)) // as on a node, an expanded address may appear again
		for _, c := range decision.Children {
			key := recipient.DedupKey(c.Address, c.Item)
			if !c.Self && seen[key] {
				continue
			}
			seen[key] = true
			input := *q.Input
			input.Rcpt = c.Address
			next := route.Request{Input: &input, Item: c.Item, Ancestors: append([]route.Ancestor{{Address: q.Input.Rcpt, Router: decision.Router}}, q.Ancestors...)}
			if err := e.routeRecipient(ctx, out, next, seen); err != nil {
				return err
			}
		}
	default:
		out.decidedBy = "router " + decision.Router
		out.failure = decision.Reply.String()
		out.deferred = decision.Kind == route.Defer
		out.routes = append(out.routes, migrate.ProbeRoute{Hop: map[bool]string{false: migrate.HopBounced, true: migrate.HopDeferred}[out.deferred]})
	}
	return nil
}

// addOutboundForm records what the next hop receives for a recipient. The sender and the header are those for the
// first recipient.
func (e *evaluator) addOutboundForm(ctx context.Context, out *routingResult, f *policy.Input, d *route.Decision) error {
	to := []mail.Recipient{{Address: f.Rcpt}}
	if err := e.outgoing.RewriteRecipients(d.Target.Transport, to, func(int) *policy.Input { return f }, true); err != nil {
		return err
	}
	if out.form == nil {
		form, err := e.outgoing.Prepare(ctx, outgoing.Input{
			Content: strings.NewReader(e.message), Size: int64(len(e.message)), PolicyInput: f, From: f.Sender, Transport: d.Target.Transport, UTF8: true,
			Add: d.Handling.Add, Remove: d.Handling.Remove,
		})
		if err != nil {
			return err
		}
		header, _ := io.ReadAll(form.Content) // it is in memory
		out.form = &migrate.OutboundMessage{Sender: form.From.String(), Header: migrate.UnfoldHeaderFields(string(header)), Complete: true}
	}
	out.form.Recipients = append(out.form.Recipients, to[0].Address.String())
	return nil
}

// firstHop returns the first next hop of a target as a value for migrate.ProbeRoute.
func (e *evaluator) firstHop(t route.Target) string {
	if slices.ContainsFunc(e.file.Transports, func(x config.Transport) bool { return x.Name == t.Transport && x.Discard != nil }) {
		return migrate.HopDiscarded
	}
	if len(t.Hosts) == 0 {
		return migrate.HopLocal
	}
	name := strings.TrimSuffix(t.Hosts[0].Name, ".")
	port := strconv.Itoa(int(t.Hosts[0].Port))
	if domain, ok := strings.CutSuffix(name, mxSuffix); ok {
		return migrate.MXHop(domain, port)
	}
	return migrate.HostHop(name, port)
}
