package simulation

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/verify"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp/rules"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/inbound"
)

// TestSession is a scripted SMTP session that tests a configuration's rules with live answers. It delivers and
// stores nothing, and opens no listener.
type TestSession struct {
	File     *config.File
	Listener *value.Listener
	Client   Client
	// Counters must not be those of a node.
	Counters *inbound.Counters
	// ClientName overrides the client's reverse DNS name. If it is empty, DNS is queried.
	ClientName string
}

// Run runs the commands from in, and writes the replies and the result of each rule to out.
func (s *TestSession) Run(ctx context.Context, in *bufio.Reader, out io.Writer) error {
	f := s.File
	resolver, err := compile.OpenResolver(f)
	if err != nil {
		return err
	}
	defer resolver.Close()
	tables, err := compile.OpenTables(f)
	if err != nil {
		return err
	}
	defer tables.Discard()
	a := inbound.Answers{Counters: s.Counters, Resolver: resolver}
	if err := addRouting(&a, f, tables); err != nil {
		return err
	}
	defer a.Callouts.Services.Close()
	o, err := inbound.New(f, inbound.ListenerSet{Configured: []value.Listener{*s.Listener}}, a)
	if err != nil {
		return err
	}
	if l := &o.Listeners[0]; s.Client.Login == "" {
		l.Logins = nil // a script must not try passwords on a backend
	} else if len(l.Logins) > 0 {
		logins, release, err := compile.OpenLogins(f)
		if err != nil {
			return err
		}
		defer release()
		AssumeLogin(ctx, f, logins, l, strings.ToLower(s.Client.Login))
		o.Policy.Logins = logins
	}
	printf := func(format string, a ...any) { _, _ = fmt.Fprintf(out, "  "+format+"\n", a...) }
	o.Policy.Explain = func(stage string, s rules.Step) { printf("%s: %s", stage, describeStep(s)) }
	o.Policy.Sources = traceSources(o.Policy.Sources, printf)
	if s.ClientName != "" {
		o.LookupReverse = func(context.Context, netip.Addr) (string, error) { return strings.ToLower(s.ClientName), nil }
	}
	return Play(ctx, o, s.Client, in, out)
}

// addRouting adds the routers of f to a, and callouts that use them without a running node.
func addRouting(a *inbound.Answers, f *config.File, tables *compile.OpenedTables) error {
	routers, err := compile.Routers(f, route.Options{Resolver: a.Resolver}, tables.Tables, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	a.Routers = func() *route.Table { return routers }
	transports, err := compile.Transports(f)
	if err != nil {
		return err
	}
	sites := site.New(site.Options{SMTP: compile.SMTPClientOptions(f)})
	sites.SetTransports(transports)
	a.Callouts, err = inbound.NewCallouts(f, verify.Options{Sites: sites, Router: a.Routers}, route.Options{Resolver: a.Resolver})
	return err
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
	verified := func(
		verifyAddress func(context.Context, *policy.Input) (bool, error), addressOf func(*policy.Input) mail.Address,
	) func(context.Context, *policy.Input) (bool, error) {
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
