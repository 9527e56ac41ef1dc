package node

import (
	"context"
	"net/netip"

	"quorumta/config"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/verify"
	"quorumta/node/compile"
	"quorumta/policy"
	"quorumta/policy/filter"
)

// callouts holds the clients through which policy rules query other servers. It survives reloads, to keep its
// caches and connections.
type callouts struct {
	hops     *verify.Verifier
	services *filter.PolicyClient
}

// newMXRoutes returns a table that routes any domain to its MX hosts, for verifying senders that no router
// handles. MX records are untrusted, so it ignores internal addresses.
func newMXRoutes(f *config.File, o route.Options) (*route.Table, error) {
	isPublic := func(a netip.Addr) bool { a = a.Unmap(); return a.IsGlobalUnicast() && !a.IsPrivate() }
	o.Hostname = f.Hostname
	o.Routers = []route.Router{{
		Name: "exchangers", MX: true, HostOptions: route.HostOptions{Ignore: func(a netip.Addr) bool { return !isPublic(a) }},
	}}
	return route.New(o)
}

// addSources makes the callouts available to expressions through s. accepted rewrites the recipient in the
// facts as acceptance would.
func (c *callouts) addSources(s *policy.Sources, accepted func(*policy.Input) (*policy.Input, error)) {
	s.RcptVerified = func(ctx context.Context, facts *policy.Input) (bool, error) {
		f, err := accepted(facts)
		if err != nil {
			return false, err
		}
		return c.hops.VerifyRecipient(ctx, f)
	}
	s.SenderVerified = c.hops.VerifySender
	s.PolicyService = func(ctx context.Context, address string, facts *policy.Input) (string, error) {
		return c.services.Query(ctx, address, filter.PolicyAttributes(facts))
	}
}

// newStandaloneCallouts returns callouts that work without a running node.
func (b *ruleBuilder) newStandaloneCallouts(f *config.File, x *builtRules) (*callouts, error) {
	sites := site.New(site.Options{SMTP: compile.SMTPClientOptions(f)})
	sites.SetTransports(x.Transports)
	return b.newCallouts(f, verify.Options{Sites: sites, Router: func() *route.Table { return x.Router }}, nil)
}

// newCallouts returns callouts that use the delivery state in hops. memberAt identifies the member that listens at an
// address.
func (b *ruleBuilder) newCallouts(f *config.File, hops verify.Options, memberAt func(netip.AddrPort) (string, bool)) (*callouts, error) {
	var err error
	hops.MXRouter, err = newMXRoutes(f, route.Options{Resolver: b.resolver, MemberAt: memberAt})
	if err != nil {
		return nil, err
	}
	return &callouts{hops: verify.New(hops), services: filter.NewPolicyClient()}, nil
}
