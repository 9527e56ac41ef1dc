package node

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/route"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/node/compile"
	"quorumta/node/simulation"
	"quorumta/policy"
	"quorumta/smtp"
)

// simulatorOptions returns the inbound side of f, as a node assembles it. The tables of f must be open. The caller must call
// release after the simulation.
func simulatorOptions(f *config.File, routers *route.Table, resolver *dns.Resolver, gaps *simulation.Gaps) (o simulation.Options, release func(), err error) {
	log := slog.New(slog.DiscardHandler)
	p, err := compilePolicy(f)
	if err != nil {
		return o, nil, err
	}
	p.Inspection, err = buildInspection(f, resolver, time.Now, log)
	if err != nil {
		return o, nil, err
	}
	p.Inspection.Routers = func() smtp.Routers { return routers }
	p.Sources = newPolicySources(resolver, p.Rewrites, func() *route.Table { return routers }, &callouts{}, log)
	logins, err := compile.NewLogins(log, noop.Meter{}, smtp.ClientAddr)
	if err != nil {
		return o, nil, err
	}
	backends, err := logins.Open(f)
	if err != nil {
		return o, nil, err
	}
	backends.ActivateTemporarily()
	p.Logins = logins
	listeners := newListenerSet(f)
	o = simulation.Options{File: f, WrapRcpt: listeners.acceptLocalPrograms, Logins: logins.Logins, Gaps: gaps}
	o.SMTP = smtp.Options{Hostname: f.Hostname, Limits: smtpLimits(f), Policy: p, Postmaster: mail.Address(f.Postmaster), LookupReverse: resolver.LookupAddr}
	for _, l := range listeners.all() {
		o.SMTP.Listeners = append(o.SMTP.Listeners, toSMTPListener(f, &l))
	}
	for _, l := range apiSMTPListeners(f) {
		l.TLS = smtp.TLSMode(f.API.Listener().TLSMode()) // the API's port terminates TLS
		o.SMTP.Listeners = append(o.SMTP.Listeners, l)
	}
	return o, backends.Discard, nil
}

// SimulateAcceptance runs m through the policy of f, whose tables must be open. It queries DNS and databases, and assumes
// that filters, policy services and next hops have no objection.
func SimulateAcceptance(ctx context.Context, f *config.File, routers *route.Table, resolver *dns.Resolver, m *simulation.Mail) (*simulation.Acceptance, error) {
	gaps := &simulation.Gaps{}
	o, release, err := simulatorOptions(f, routers, resolver, gaps)
	if err != nil {
		return nil, err
	}
	defer release()
	o.SMTP.Policy.ClientNames = compile.UsesClientName(f)
	sources := &o.SMTP.Policy.Sources
	sources.RcptVerified = func(context.Context, *policy.Input) (bool, error) {
		gaps.Assume("a callout")
		return true, nil
	}
	sources.SenderVerified = sources.RcptVerified
	sources.PolicyService = func(context.Context, string, *policy.Input) (string, error) {
		gaps.Assume("a policy service")
		return "DUNNO", nil
	}
	simulator, err := simulation.New(o)
	if err != nil {
		return nil, err
	}
	return simulator.Submit(ctx, m)
}

// openOffline returns a simulation of f that queries no server. It binds the expressions of f to its own tables, so f must not be
// handling mail. The caller must call release after the simulation.
func openOffline(f *config.File) (offline *simulation.Offline, release func(), err error) {
	tables, err := compile.NewTableCache(noop.Meter{})
	if err != nil {
		return nil, nil, err
	}
	opened, err := tables.Open(f)
	if err != nil {
		return nil, nil, err
	}
	gaps := &simulation.Gaps{}
	lookups, restore := opened.Withhold(f, gaps)
	offline, closeLogins, err := newOffline(f, lookups, gaps)
	release = func() {
		if closeLogins != nil {
			closeLogins()
		}
		restore()
		opened.Discard()
	}
	if err != nil {
		release()
		return nil, nil, err
	}
	return offline, release, nil
}

// newOffline implements openOffline with open tables. Even after an error, the caller must call closeLogins unless it is nil.
func newOffline(f *config.File, lookups map[string]*compile.Table, gaps *simulation.Gaps) (offline *simulation.Offline, closeLogins func(), err error) {
	assumer := simulation.NewAssumer(f, gaps)
	routers, err := compile.Routers(f, route.Options{Assume: assumer.Assume}, lookups, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, nil, err
	}
	o, closeLogins, err := simulatorOptions(f, routers, nil, gaps)
	if err != nil {
		return nil, nil, err
	}
	p := &o.SMTP.Policy
	p.Inspection.SenderAuth = nil
	if f.HasStandIn("nets") || f.HasStandIn("lists") {
		p.Clients = nil // it tries the rules on other mail, whose gaps must not count for this message
	}
	p.Sources.Replay = &gaps.Replay // nothing is recorded, so every query to DNS or another server fails
	p.Sources.Rejection = assumer.GuardRejection(p.Sources.Rejection)
	o.SMTP.LookupReverse = func(context.Context, netip.Addr) (string, error) { return "", gaps.RecordMissing("client.name") }
	simulator, err := simulation.New(o)
	envelopeRules := &outgoing.Rules{Rewrites: p.Rewrites, ReturnPaths: p.ReturnPaths}
	return &simulation.Offline{Simulator: simulator, Routers: routers, Outgoing: envelopeRules}, closeLogins, err
}

// LoadForSimulation is like config.LoadAny, but gives a checkout stand-ins for the files that it lacks. cleanup, which is
// never nil, removes them.
func LoadForSimulation(path, name string) (f *config.File, cleanup func(), err error) {
	if isInCheckout(path, name) {
		return loadForCheck(CheckOptions{Path: path, Node: name, NoSecrets: true})
	}
	f, err = config.LoadAny(path, name)
	return f, func() {}, err
}
