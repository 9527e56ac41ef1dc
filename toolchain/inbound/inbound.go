// Package inbound builds the inbound side of a configuration: its listeners, limits and policy. A running node and every
// offline evaluation use New, so that their SMTP sessions differ only in where the Answers come from.
package inbound

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"quorumta/config"
	"quorumta/delivery/route"
	"quorumta/delivery/verify"
	"quorumta/dns"
	"quorumta/internal/errutil"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/policy/rewrite"
	"quorumta/security/authresults"
	"quorumta/smtp"
	"quorumta/toolchain/compile"
)

// Answers says how a session learns what the configuration alone does not tell it. The answers of other servers are live,
// unless they are recorded or assumed.
type Answers struct {
	// Routers returns the current routers, and Logins may be nil.
	Routers func() *route.Table
	Logins  smtp.Logins
	// Counters holds the state of rate limits and greylisting. If it is nil, neither applies.
	Counters *Counters

	// Resolver and Callouts give live answers. Callouts may be nil if those are recorded or assumed.
	Resolver *dns.Resolver
	Callouts *Callouts
	// Recorded, if not nil, answers the queries of rules to DNS and other servers, and Resolver is not used. A query fails if
	// its answer was not recorded.
	Recorded *policy.Replay
	// Assume, if not nil, is called instead of a service, which is taken to have no objection. name is that of a filter.
	Assume func(s Service, name string)

	// Now defaults to time.Now, and Log to no logging.
	Now func() time.Time
	Log *slog.Logger
}

// New returns the options of an SMTP server for f with the given listeners. They have no store, no certificates and no
// observers. The tables of f must be open when a session runs.
func New(f *config.File, listeners ListenerSet, a Answers) (o smtp.Options, err error) {
	a.Log = cmp.Or(a.Log, slog.New(slog.DiscardHandler))
	o = smtp.Options{
		Hostname: f.Hostname, Postmaster: mail.Address(f.Postmaster), Listeners: listeners.ForSMTP(f), Limits: limits(f),
		LookupReverse: a.Resolver.LookupAddr, Now: a.Now, Log: a.Log,
	}
	o.Policy, err = Rules(f)
	if err != nil {
		return o, err
	}
	p := &o.Policy
	p.Logins = a.Logins
	p.Sources = a.sources(p.Rewrites)
	p.Sources.RateUsage = func(context.Context, string, *policy.Input) (int64, error) { return 0, nil }
	if a.Counters != nil {
		if err := a.Counters.addLimits(p, f); err != nil {
			return o, err
		}
		p.Sources.RateUsage = p.Rates.CurrentCount
	}
	for _, l := range listeners.Implicit {
		p.Rcpt = acceptListenerStage{l.Name, p.Rcpt}
	}
	if a.Recorded == nil {
		p.ClientNames = compile.UsesClientName(f)
	} else {
		o.LookupReverse = func(context.Context, netip.Addr) (string, error) { return "", a.Recorded.RecordMissing("client.name") }
	}
	p.Inspection, err = a.inspection(f)
	return o, err
}

// inspection builds the filters, recorded headers and sender authentication of f. Sender authentication is enabled only if
// the configuration uses it.
func (a *Answers) inspection(f *config.File) (l smtp.Inspection, err error) {
	l.Filters, err = compile.Filters(f, a.Log)
	if err != nil {
		return l, err
	}
	if a.Assume != nil {
		a.assumeFilters(f, l.Filters)
	}
	l.Routers = func() smtp.Routers { return a.Routers() }
	l.StoredFields = compile.ReferencedHeaders(f)
	l.AddAuthResultsIf, err = f.Env().Condition(cmp.Or(f.Policy.Results, "false"), config.AuthResultsVariableGroups()...)
	if err != nil {
		return l, fmt.Errorf("policy.authentication_results: %w", err)
	}
	if a.Recorded == nil && (f.Policy.Results != "" || compile.UsesSenderAuth(f)) {
		l.SenderAuth = authresults.New(authresults.Options{Resolver: a.Resolver, Hostname: f.Hostname, Now: a.Now})
	}
	return l, nil
}

// sources returns the lookups available to rules: DNS, the current routers and callouts.
func (a *Answers) sources(rewrites rewrite.Rules) policy.Sources {
	lists := &dns.DNSBLs{Resolver: a.Resolver, Log: a.Log}
	s := policy.Sources{AcceptsMail: a.Resolver.AcceptsMail, DNSBL: lists.Lookup, Replay: a.Recorded}
	s.Rejection = routerQuery(rewrites, func(ctx context.Context, f *policy.Input) (string, error) {
		return verify.RoutingRejection(ctx, a.Routers(), f)
	})
	switch c := a.Callouts; {
	case a.Assume != nil:
		a.assumeCallouts(&s)
	case c != nil:
		s.RcptVerified = routerQuery(rewrites, c.Recipients.VerifyRecipient)
		s.SenderVerified = c.Senders.VerifySender
		s.PolicyService = func(ctx context.Context, address string, f *policy.Input) (string, error) {
			return c.Services.Query(ctx, address, filter.PolicyAttributes(f))
		}
	}
	return s
}

// routerQuery wraps a query that runs the routers, so that the recipient is rewritten as it would be on acceptance, and an
// error names the lookup that failed.
func routerQuery[T any](rewrites rewrite.Rules, query func(context.Context, *policy.Input) (T, error)) func(context.Context, *policy.Input) (T, error) {
	return annotateLookupFailures(func(ctx context.Context, facts *policy.Input) (none T, err error) {
		f := *facts
		if rewrites.AppliesTo(rewrite.EnvelopeTo) {
			steps, err := rewrites.Rewrite(facts, f.Rcpt, rewrite.EnvelopeTo, true)
			if err != nil {
				return none, err
			}
			if len(steps) > 0 {
				f.Rcpt = steps[len(steps)-1].Address
			}
		}
		return query(ctx, &f)
	})
}

// annotateLookupFailures wraps a query that runs the routers, so that its error names the lookup that failed. Routers
// return only a reply. Their tables are queried with ctx, and their conditions through facts.Queries.
func annotateLookupFailures[T any](query func(context.Context, *policy.Input) (T, error)) func(context.Context, *policy.Input) (T, error) {
	return func(ctx context.Context, facts *policy.Input) (T, error) {
		earlier := len(facts.Queries.Completed())
		recorded, recorder := errutil.RecordDependencies(ctx)
		result, err := query(recorded, facts)
		if err == nil {
			return result, nil
		}
		if id, ok := recorder.Last(); ok {
			return result, errutil.WrapDependency(ctx, id, err)
		}
		for _, q := range facts.Queries.Completed()[earlier:] {
			if id, ok := errutil.FailedDependency(q.Err); ok {
				return result, errutil.WrapDependency(ctx, id, err)
			}
		}
		return result, err
	}
}
