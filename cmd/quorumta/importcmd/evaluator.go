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

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/migrate"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/smtp"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/inbound"
	"quorumta/toolchain/simulation"
)

// evaluator runs probes and logged recipients through a node's SMTP session, up to the content, and through its routers. It is
// not safe for concurrent use.
type evaluator struct {
	file     *config.File
	resolver *resolver
	tables   *compile.OpenedTables
	routers  *route.Table
	// releaseLogins closes logins.
	logins        *compile.Logins
	releaseLogins func()
	// network serves the clients of listeners, and local the programs on the old relay, whose accounts the logs do not show.
	network, local *smtp.Replayer
	listeners      []smtp.Listener
	// outgoing holds the rewrites and header edits, and message the content of the current probe, if there is one.
	outgoing outgoing.Rules
	message  string
	// current is the recipient being evaluated. The old relay's reply shows what DNS and the blocklists
	// answered at the time.
	current *migrate.LogRecipient
	// unknowns collects the information missing from the logs on which the current result depends.
	unknowns map[string]bool
}

// newEvaluator builds the inbound side and the routers of f. Evaluation performs DNS queries but sends no mail. For probing,
// blocklists and SPF are queried and the routers do not resolve next hops.
func newEvaluator(f *config.File, probing bool) (e *evaluator, err error) {
	e = &evaluator{file: f, unknowns: map[string]bool{}, resolver: &resolver{canonical: map[string]string{}}}
	e.resolver.Resolver, err = compile.OpenResolver(f)
	if err != nil {
		return nil, err
	}
	e.tables, err = compile.OpenTables(f)
	if err != nil {
		return nil, err
	}
	e.logins, e.releaseLogins, err = compile.OpenLogins(f)
	if err != nil {
		return nil, err
	}
	options := route.Options{Resolver: e.resolver}
	if probing {
		options.Resolver = stubResolver{}
	}
	e.routers, err = compile.Routers(f, options, e.tables.Tables, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	e.outgoing.Edits, err = compile.HeaderEdits(f)
	if err != nil {
		return nil, err
	}
	return e, e.buildSessions(probing)
}

// sizeAllowanceBytes is the number of bytes that the old relay may have added to a message before logging its size.
const sizeAllowanceBytes = 2_000

// buildSessions sets the replayers. Their sessions leave out what the comparison does not cover.
func (e *evaluator) buildSessions(probing bool) error {
	// The listener without a name receives the mail of a service that the configuration lacks.
	listeners := inbound.ListenerSet{Configured: append(slices.Clone(e.file.Listeners), value.Listener{})}
	o, err := inbound.New(e.file, listeners, inbound.Answers{
		Routers: func() *route.Table { return e.routers }, Logins: e.logins, Resolver: e.resolver.Resolver,
		Assume: func(s inbound.Service, _ string) { e.unknowns[unknownServices[s]] = true },
	})
	if err != nil {
		return err
	}
	e.listeners = o.Listeners
	for i := range o.Listeners {
		l := &o.Listeners[i].Options
		if limit := cmp.Or(l.MaxMessageBytes, o.Limits.MaxMessageBytes); limit > 0 {
			l.MaxMessageBytes = limit + sizeAllowanceBytes
		}
	}
	p := &o.Policy
	p.Inspection.Filters = nil
	p.ReturnPaths = nil // those in the logs were signed by the old relay, and may have expired
	e.outgoing.Rewrites = p.Rewrites
	e.inferAnswers(&p.Sources)
	if probing { // the old server makes these queries now, too
		p.Sources.DNSBL = e.resolver.blocklists()
		p.Sources.SPF = e.resolver.checkSPF
	}
	e.network, err = smtp.NewReplayer(o)
	if err != nil {
		return err
	}
	p.Connect = nil
	p.Rcpt = smtp.Rules{{Verdict: policy.Accept}}
	e.local, err = smtp.NewReplayer(o)
	return err
}

// unknownPastDNS labels results that depend on DNS data that may have changed since the log was written.
const unknownPastDNS = "DNS records as they were at the time"

// unknownRates labels results that depend on how much the client has sent.
const unknownRates = "rate limits"

// unknownServices labels the results that depend on an assumed answer.
var unknownServices = map[inbound.Service]string{inbound.Callout: "address verification callouts", inbound.PolicyService: "policy services"}

// inferAnswers replaces the sources in s whose answers change over time. They infer the answer from the log where possible;
// otherwise they return a neutral answer and record it in unknowns.
func (e *evaluator) inferAnswers(s *policy.Sources) {
	markUnknown := func(unknown string) { e.unknowns[unknown] = true }
	rejection := s.Rejection
	s.Rejection = func(ctx context.Context, f *policy.Input) (string, error) {
		if e.current.Original == "" { // the client was rejected before it named a recipient
			return "", nil
		}
		return rejection(ctx, f)
	}
	s.AcceptsMail = func(ctx context.Context, domain string) (bool, error) {
		if strings.Contains(e.current.Rejection, "Domain not found") {
			return false, nil
		}
		accepts, err := e.resolver.TakesMail(ctx, domain)
		if !accepts {
			markUnknown(unknownPastDNS)
		}
		return accepts, err
	}
	s.DNSBL = func(_ context.Context, zone, _ string) (string, error) {
		if strings.Contains(e.current.Rejection, zone) {
			return "listed at the time", nil
		}
		markUnknown("block lists")
		return "", nil
	}
	s.SPF = func(context.Context, *policy.Input) (string, error) { markUnknown("SPF"); return "none", nil }
	s.RateUsage = func(context.Context, string, *policy.Input) (int64, error) { markUnknown(unknownRates); return 0, nil }
}

// close releases the logins, the lookup tables and the resolver.
func (e *evaluator) close() {
	e.releaseLogins()
	e.tables.Discard()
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

// describeMail returns a logged recipient as a session replays it.
func (e *evaluator) describeMail(r *migrate.LogRecipient) (*smtp.RecordedMail, error) {
	client := event.Client{IP: r.IP, Name: strings.ToLower(r.Name), Helo: r.Helo, Login: strings.ToLower(r.Login), Listener: e.listenerFor(r)}
	if r.TLS {
		client.TLS = "TLS"
	}
	if r.Rejection == "" { // the log may omit the HELO name, but it was accepted
		client.Helo = cmp.Or(r.Helo, r.Name, "["+r.IP+"]")
	}
	from, err := mail.ParseAddress(r.Sender)
	if err != nil {
		return nil, err
	}
	to, err := mail.ParseAddress(cmp.Or(r.Original, mail.Address(e.file.Postmaster).String()))
	if err != nil {
		return nil, err
	}
	for _, a := range []*mail.Address{&from, &to} {
		if a.Domain == "" && a.Local != "" {
			a.Domain = e.file.Hostname
		}
	}
	return smtp.NewLoggedMail(client, from, to, r.Size), nil
}

// evaluate runs the session and the routers for a logged recipient. An error other than mail.ErrBadAddress would make a node
// defer the mail.
func (e *evaluator) evaluate(ctx context.Context, r *migrate.LogRecipient) (out routingResult, err error) {
	clear(e.unknowns)
	defer func() { out.unknowns = slices.Sorted(maps.Keys(e.unknowns)) }()
	e.current = r
	out.nextHops = map[string][]hop{}
	m, err := e.describeMail(r)
	if err != nil {
		return out, err
	}
	sessions := e.network
	if _, err := netip.ParseAddr(r.IP); err != nil {
		sessions = e.local
	}
	l := &e.listeners[slices.IndexFunc(e.listeners, func(l smtp.Listener) bool { return l.Name == m.Client.Listener })]
	if simulation.AssumeLogin(ctx, e.file, e.logins, l, m.Client.Login) {
		e.unknowns["the backend that authenticates the user"] = true
	}
	result := sessions.Replay(ctx, m)
	d := result.GivenRecipients[0].Decision
	out.decidedBy = "rule " + d.Rule
	switch {
	case d.Verdict == policy.Defer && d.Rule == "":
		return out, errors.New(d.Reply.Text)
	case d.Rule == smtp.SizeLimitRule && l.Options.MaxMessageBytes > 0:
		out.decidedBy = d.Rule
		out.reply = fmt.Sprintf("552 5.3.4 more than %d bytes", l.Options.MaxMessageBytes-sizeAllowanceBytes)
		return out, nil
	case d.Verdict == policy.Reject, d.Verdict == policy.Defer:
		out.reply = d.Reply.String()
		return out, nil
	}
	out.sender = result.Sender.String()
	out.held = slices.ContainsFunc(result.PolicyActions, func(a event.PolicyAction) bool { return a.Hold })
	if r.Rejection != "" || len(result.Recipients) == 0 {
		return out, nil
	}
	submission := intake.Submission{
		Envelope: mail.Envelope{From: result.Sender, Recipients: result.Recipients, UTF8: m.UTF8()}, Client: m.Client, PolicyActions: result.PolicyActions,
	}
	if result.Application != "" {
		submission.AssignedApplication = mail.NamedApplication(result.Application)
	}
	message := simulation.NewMessage(ctx, submission, nil, []byte(cmp.Or(e.message, "\r\n")))
	message.Accepted.Size = r.Size
	routes, err := message.Route(ctx, func(r *simulation.Route) route.Decision { return e.routers.Route(ctx, r.Request) })
	return out, cmp.Or(err, e.addRoutes(ctx, &out, routes))
}

// addRoutes records the next hops or the failures of routes and their expansions in out.
func (e *evaluator) addRoutes(ctx context.Context, out *routingResult, routes []*simulation.Route) (err error) {
	for _, r := range routes {
		if r.Duplicate {
			continue
		}
		d := &r.Decision
		out.decidedBy = "router " + d.Router
		switch d.Kind {
		case route.Deliver:
			err = cmp.Or(err, e.addDelivery(ctx, out, r.Request.Input, d))
		case route.Expand:
			err = cmp.Or(err, e.addRoutes(ctx, out, r.Children))
		default:
			out.failure = d.Reply.String()
			out.deferred = d.Kind == route.Defer
			out.routes = append(out.routes, migrate.ProbeRoute{Hop: map[bool]string{false: migrate.HopBounced, true: migrate.HopDeferred}[out.deferred]})
		}
	}
	return err
}

// addDelivery records the next hops of a final recipient in out.
func (e *evaluator) addDelivery(ctx context.Context, out *routingResult, f *policy.Input, d *route.Decision) error {
	name := strings.ToLower(f.Rcpt.String())
	for _, h := range d.Target.Hosts {
		port := strconv.Itoa(int(h.Port))
		out.nextHops[name] = append(out.nextHops[name], hop{strings.ToLower(strings.TrimSuffix(h.Name, ".")), port}, hop{h.Addr.String(), port})
		if e.current.Program != "" && d.Target.Configured { // a log may have the canonical name
			out.nextHops[name] = append(out.nextHops[name], hop{e.resolver.canonicalName(ctx, h.Name), port})
		}
	}
	if len(d.Target.Hosts) == 0 {
		out.nextHops[name] = append(out.nextHops[name], hop{})
	}
	out.usedDNS = out.usedDNS || !d.Target.Configured
	out.routes = append(out.routes, migrate.ProbeRoute{Address: name, Hop: e.firstHop(d.Target)})
	if e.message == "" || len(d.Target.Hosts) == 0 {
		return nil
	}
	return e.addOutboundForm(ctx, out, f, d)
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
