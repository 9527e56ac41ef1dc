package node

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/node/counters"
	"quorumta/node/testsession"
	"quorumta/policy"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// TestSession is a scripted SMTP session that tests a configuration's rules. It delivers and stores nothing and
// opens no listener.
type TestSession struct {
	File     *config.File
	Listener *value.Listener
	Client   testsession.Client
	// ClientName overrides the client's reverse DNS name. If it is empty, DNS is queried.
	ClientName string
}

// Run runs the commands from in, and writes the replies and the result of each rule to out.
func (s *TestSession) Run(ctx context.Context, in *bufio.Reader, out io.Writer) error {
	f := s.File
	var m ruleBuilder
	env := buildEnv{log: slog.New(slog.DiscardHandler), meter: func(string) metric.Meter { return noop.Meter{} }}
	built, err := m.build(f, env)
	if err != nil {
		return err
	}
	defer built.tables.Discard()
	defer m.resolver.Close()
	p, err := compilePolicy(f)
	if err != nil {
		return err
	}
	standalone, err := counters.NewStandalone(time.Now)
	if err != nil {
		return err
	}
	if err := counters.AddLimits(&p, f, standalone); err != nil {
		return err
	}
	p.Inspection, err = buildInspection(f, m.resolver, time.Now, env.log)
	if err != nil {
		return err
	}
	p.Inspection.Routers = func() smtp.Routers { return built.Router }
	printf := func(format string, a ...any) { _, _ = fmt.Fprintf(out, "  "+format+"\n", a...) }
	p.Explain = func(stage string, s rules.Step) { printf("%s: %s", stage, describeStep(s)) }
	callouts, err := m.newStandaloneCallouts(f, &built)
	if err != nil {
		return err
	}
	defer callouts.services.Close()
	p.Sources = traceSources(newPolicySources(m.resolver, p.Rewrites, func() *route.Table { return built.Router }, callouts, nil), printf)
	p.Sources.RateUsage = p.Rates.CurrentCount
	o := smtp.Options{
		Hostname: f.Hostname, Limits: smtpLimits(f), Policy: p, Log: env.log, LookupReverse: m.resolver.LookupAddr,
		Postmaster: mail.Address(f.Postmaster),
	}
	if s.ClientName != "" {
		o.LookupReverse = func(context.Context, netip.Addr) (string, error) { return strings.ToLower(s.ClientName), nil }
	}
	l := s.Listener
	o.Listeners = []smtp.Listener{{Name: l.Name, TLS: smtp.TLSOff, Extensions: l.Extensions, PriorityFrom: l.Priority, Submission: submissionSettings(f, l.Submission)}}
	own := listenerOptions(f, l)
	o.Listeners[0].Options = smtp.ListenerOptions{Strict: own.Strict, PlaintextLogins: own.PlaintextLogins, NoReverseDNS: own.NoReverseDNS}
	return testsession.Play(ctx, o, s.Client, in, out)
}

// describeStep formats the result of a rule for the operator.
func describeStep(s rules.Step) string {
	rule := s.Rule
	if !s.Rcpt.IsNull() {
		rule += " for " + s.Rcpt.String()
	}
	switch {
	case s.Err != nil:
		return rule + ": evaluation failed: " + s.Err.Error()
	case !s.Matched:
		return rule + " does not match"
	case s.Decision.Verdict == "":
		return rule + " matches, continuing with the next rule"
	}
	text := rule + " matches: " + string(s.Decision.Verdict)
	if s.Decision.Reply.Code != 0 {
		text += " " + s.Decision.Reply.String()
	}
	return text
}

// traceSources wraps s so that it prints each lookup and its result.
func traceSources(s policy.Sources, printf func(string, ...any)) policy.Sources {
	logLookup := func(desc string, resp any, err error) {
		if err != nil {
			resp = err
		}
		printf("lookup: %s: %v", desc, resp)
	}
	accepts := s.AcceptsMail
	listed := s.DNSBL
	rejection := s.Rejection
	service := s.PolicyService
	s.AcceptsMail = func(ctx context.Context, domain string) (bool, error) {
		accepts, err := accepts(ctx, domain)
		logLookup("does "+domain+" accept mail", accepts, err)
		return accepts, err
	}
	s.DNSBL = func(ctx context.Context, zone, key string) (string, error) {
		reason, err := listed(ctx, zone, key)
		logLookup("does "+zone+" list "+key, reason, err)
		return reason, err
	}
	s.Rejection = func(ctx context.Context, f *policy.Input) (string, error) {
		reply, err := rejection(ctx, f)
		logLookup("routing rejection for "+f.Rcpt.String(), reply, err)
		return reply, err
	}
	s.PolicyService = func(ctx context.Context, address string, f *policy.Input) (string, error) {
		action, err := service(ctx, address, f)
		logLookup("policy service at "+address, action, err)
		return action, err
	}
	verified := func(verifyAddress func(context.Context, *policy.Input) (bool, error), addressOf func(*policy.Input) mail.Address) func(context.Context, *policy.Input) (bool, error) {
		return func(ctx context.Context, f *policy.Input) (bool, error) {
			accepts, err := verifyAddress(ctx, f)
			logLookup("does the next hop accept "+addressOf(f).String(), accepts, err)
			return accepts, err
		}
	}
	s.RcptVerified = verified(s.RcptVerified, func(f *policy.Input) mail.Address { return f.Rcpt })
	s.SenderVerified = verified(s.SenderVerified, func(f *policy.Input) mail.Address { return f.Sender })
	return s
}
