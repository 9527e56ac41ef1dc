package node

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery/route"
	"quorumta/delivery/verify"
	"quorumta/dns"
	"quorumta/node/compile"
	"quorumta/node/counters"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/security/authresults"
	"quorumta/smtp"
)

// listenerOptions returns the per-listener settings of l.
func listenerOptions(f *config.File, l *value.Listener) smtp.ListenerOptions {
	return smtp.ListenerOptions{
		Greeting: l.Greeting(f.Hostname), BareLF: l.BareLF, Deduplicate: l.Deduplicate, FallbackQueue: l.FallbackQueue, NoWait: l.NoWait,
		Strict: l.Strict, PlaintextLogins: l.PlaintextAuth, NoReverseDNS: l.ReverseDNS != nil && !*l.ReverseDNS,
		MaxMessageBytes: int64(l.Limits.MessageSize), Recipients: l.Limits.Recipients, PerClient: l.Limits.PerClient,
	}
}

// toSMTPListener converts a configured listener, without its certificates.
func toSMTPListener(f *config.File, l *value.Listener) smtp.Listener {
	x := smtp.Listener{
		Name: l.Name, Address: l.Address, TLS: smtp.TLSMode(l.TLSMode()), Proxy: l.Proxy, Logins: l.Logins, Options: listenerOptions(f, l),
		PriorityFrom: l.Priority, Extensions: l.Extensions, Submission: submissionSettings(f, l.Submission),
		AllowServerAuth: f.TLS.AllowServerAuth,
	}
	if r := l.FutureRelease; r != nil {
		x.MaxHold = time.Duration(r.Max)
		x.HoldFrom = r.From
	}
	if r := l.DeliverBy; r != nil {
		x.DeliverByFrom = r.From
		x.MinDeliverBy = time.Duration(r.Min)
	}
	return x
}

// buildInboundPolicy compiles the complete SMTP policy of f and connects it to the node's counters, resolver
// and routers.
func (n *node) buildInboundPolicy(f *config.File, listeners *listenerSet) (smtp.Policy, error) {
	p, err := compilePolicy(f)
	if err != nil {
		return p, err
	}
	err = counters.AddLimits(&p, f, n.counters)
	if err != nil {
		return p, err
	}
	p.Rcpt = listeners.acceptLocalPrograms(p.Rcpt)
	p.Inspection, err = buildInspection(f, n.resolver, n.queue.Now, n.log)
	if err != nil {
		return p, err
	}
	p.Inspection.Routers = func() smtp.Routers { return n.routers.Load() }
	p.ClientNames = compile.UsesClientName(f)
	p.Sources = newPolicySources(n.resolver, p.Rewrites, n.routers.Load, n.callouts, n.log)
	p.Sources.RateUsage = p.Rates.CurrentCount
	p.Sources.TablesChangedSince = n.tables.MayHaveChangedSince
	return p, nil
}

// buildInspection builds the filters, recorded headers and sender authentication of f. Sender authentication
// is enabled only if the configuration uses it.
func buildInspection(f *config.File, resolver *dns.Resolver, now func() time.Time, log *slog.Logger) (l smtp.Inspection, err error) {
	l.Filters, err = compile.Filters(f, log)
	if err != nil {
		return l, err
	}
	l.StoredFields = compile.ReferencedHeaders(f)
	wanted := f.Policy.Results
	if wanted == "" {
		wanted = "false"
	}
	l.AddAuthResultsIf, err = f.Env().Condition(wanted, config.AuthResultsVariableGroups()...)
	if err != nil {
		return l, fmt.Errorf("policy.authentication_results: %w", err)
	}
	if f.Policy.Results != "" || compile.UsesSenderAuth(f) {
		l.SenderAuth = authresults.New(authresults.Options{Resolver: resolver, Hostname: f.Hostname, Now: now})
	}
	return l, nil
}

// newPolicySources returns the lookups available to rules: DNS, the current routers and callouts. A recipient
// is rewritten before it is verified, as it would be on acceptance.
func newPolicySources(resolver *dns.Resolver, rewrites rewrite.Rules, routers func() *route.Table, clients *callouts, log *slog.Logger) policy.Sources {
	lists := &dns.DNSBLs{Resolver: resolver, Log: log}
	accepted := func(facts *policy.Input) (*policy.Input, error) {
		f := *facts
		if rewrites.AppliesTo(rewrite.EnvelopeTo) {
			steps, err := rewrites.Rewrite(facts, f.Rcpt, rewrite.EnvelopeTo, true)
			if err != nil {
				return nil, err
			}
			if len(steps) > 0 {
				f.Rcpt = steps[len(steps)-1].Address
			}
		}
		return &f, nil
	}
	s := policy.Sources{
		AcceptsMail: resolver.AcceptsMail,
		DNSBL:       lists.Lookup,
		Rejection: func(ctx context.Context, facts *policy.Input) (string, error) {
			f, err := accepted(facts)
			if err != nil {
				return "", err
			}
			return verify.RoutingRejection(ctx, routers(), f)
		},
	}
	clients.addSources(&s, accepted)
	s.Rejection = annotateLookupFailures(s.Rejection)
	s.RcptVerified = annotateLookupFailures(s.RcptVerified)
	return s
}
