package node

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"strings"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/delivery/route"
	"quorumta/internal/config"
	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/node/counting"
	"quorumta/node/dialogue"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// Session is a scripted SMTP session that tests a configuration's rules. It delivers and stores nothing and
// opens no listener.
type Session struct {
	File     *config.File
	Listener *config.Listener
	Client   dialogue.Client
	// Name overrides the client's reverse DNS name. If it is empty, DNS is queried.
	Name string
}

// Play runs the commands from in, and writes the replies and the result of each rule to out.
func (s *Session) Play(ctx context.Context, in *bufio.Reader, out io.Writer) error {
	f := s.File
	var m ruleBuilder
	around := buildEnv{log: slog.New(slog.DiscardHandler), meter: func(string) metric.Meter { return noop.Meter{} }}
	made, err := m.build(f, around)
	if err != nil {
		return err
	}
	defer made.opened.Drop()
	defer m.resolver.Close()
	p, err := compilePolicy(f)
	if err != nil {
		return err
	}
	counters, err := counting.Alone()
	if err != nil {
		return err
	}
	if err := counting.Bound(&p, f, counters); err != nil {
		return err
	}
	if p.Looks, err = buildInspection(f, m.resolver, around.log); err != nil {
		return err
	}
	p.Looks.Routers = func() smtp.Routers { return made.Router }
	say := func(format string, a ...any) { _, _ = fmt.Fprintf(out, "  "+format+"\n", a...) }
	p.Explain = func(stage string, s rules.Step) { say("%s: %s", stage, describeStep(s)) }
	callouts, err := m.newStandaloneCallouts(f, &made)
	if err != nil {
		return err
	}
	defer callouts.services.Close()
	p.Sources = traceSources(newPolicySources(m.resolver, p.Rewrites, func() *route.Table { return made.Router }, callouts, nil), say)
	p.Sources.Used = p.Rates.Used
	o := smtp.Options{
		Hostname: f.Hostname, Limits: smtpLimits(f), Policy: p, Log: around.log, Reverse: m.resolver.LookupAddr,
		Postmaster: mail.Address(f.Postmaster),
	}
	if s.Name != "" {
		o.Reverse = func(context.Context, netip.Addr) (string, error) { return strings.ToLower(s.Name), nil }
	}
	l := s.Listener
	o.Listeners = []smtp.Listener{{Name: l.Name, TLS: smtp.TLSOff, Extensions: l.Extensions, PriorityFrom: l.Priority, Submission: submissionSettings(f, l.Submission)}}
	return dialogue.Play(ctx, o, s.Client, in, out)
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
	case !s.Holds:
		return rule + " does not match"
	case s.Decision.Do == "":
		return rule + " matches, continuing with the next rule"
	}
	text := rule + " matches: " + string(s.Decision.Do)
	if s.Decision.Reply.Code != 0 {
		text += " " + s.Decision.Reply.String()
	}
	return text
}

// traceSources wraps s so that it prints each lookup and its result.
func traceSources(s policy.Sources, say func(string, ...any)) policy.Sources {
	told := func(what string, answer any, err error) {
		if err != nil {
			answer = err
		}
		say("lookup: %s: %v", what, answer)
	}
	takes, listed, refusal, service := s.TakesMail, s.Listed, s.Refusal, s.PolicyService
	s.TakesMail = func(ctx context.Context, domain string) (bool, error) {
		takes, err := takes(ctx, domain)
		told("does "+domain+" accept mail", takes, err)
		return takes, err
	}
	s.Listed = func(ctx context.Context, zone, key string) (string, error) {
		why, err := listed(ctx, zone, key)
		told("does "+zone+" list "+key, why, err)
		return why, err
	}
	s.Refusal = func(ctx context.Context, f *policy.Facts) (string, error) {
		reply, err := refusal(ctx, f)
		told("routing rejection for "+f.Rcpt.String(), reply, err)
		return reply, err
	}
	s.PolicyService = func(ctx context.Context, address string, f *policy.Facts) (string, error) {
		action, err := service(ctx, address, f)
		told("policy service at "+address, action, err)
		return action, err
	}
	verified := func(ask func(context.Context, *policy.Facts) (bool, error), who func(*policy.Facts) mail.Address) func(context.Context, *policy.Facts) (bool, error) {
		return func(ctx context.Context, f *policy.Facts) (bool, error) {
			takes, err := ask(ctx, f)
			told("does the next hop accept "+who(f).String(), takes, err)
			return takes, err
		}
	}
	s.Verified = verified(s.Verified, func(f *policy.Facts) mail.Address { return f.Rcpt })
	s.SenderVerified = verified(s.SenderVerified, func(f *policy.Facts) mail.Address { return f.Sender })
	return s
}
