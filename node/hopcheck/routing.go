package hopcheck

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"

	"quorumta/admin/api"
	"quorumta/delivery/egress"
	"quorumta/delivery/limit"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/state"
)

const (
	// maxHops limits the sessions of one test on one node, and maxRouted the addresses that it routes.
	maxHops   = 10
	maxRouted = 100
)

// Enhanced status codes of routing decisions (RFC 3463).
const (
	statusMisconfigured = "4.3.5"
	statusDNSFailure    = "4.4.3"
	statusLoop          = "4.4.6"
)

// testRun is one test, or one round of checks, under one version of the settings.
type testRun struct {
	*Checker
	*Settings
	// isManual is set if an operator has asked for the test.
	isManual bool
	purpose  limit.Purpose
}

// testMessage routes m and tries all of its next hops concurrently. It reports whether it has covered them all.
func (r *testRun) testMessage(ctx context.Context, m *message) (hops []*hop, complete bool) {
	hops, complete = r.routeMessage(ctx, m)
	var sessions goroutine.Group
	for _, h := range hops {
		if h.target != nil {
			sessions.Go(func() { r.tryHop(ctx, h) })
		}
	}
	sessions.Wait()
	return hops, complete
}

// routeMessage returns the hops of m's recipient and of the addresses that it expands to.
func (r *testRun) routeMessage(ctx context.Context, m *message) (hops []*hop, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	if err := m.accept(ctx, r.Settings); err != nil {
		return []*hop{newHop(m, 0, "").failWith(api.StageRoute, err.Error())}, true
	}
	rules := recipient.RoutingRules{
		Router: r.Router, TLS: r.TLS, OverrideHosts: r.o.Suspensions.OverrideHosts,
		WithEgress: func(_ context.Context, t route.Target, f *policy.Input, id mail.MessageID) (route.Target, error) {
			return r.o.Sites.WithEgress(t, f, id)
		},
	}
	for n := uint32(0); int(n) < len(m.Recipients); n++ {
		if len(hops) >= maxHops || n == maxRouted {
			return hops[:min(len(hops), maxHops)], false
		}
		expansion := rules.RouteAndGroup(ctx, m, m.Message, []uint32{n})
		switch {
		case len(expansion.Expanded) > 0:
			hops = append(hops, expandAlias(m, n, &expansion.Expanded[0].Decision)...)
		case len(expansion.Unrouted) > 0:
			hops = append(hops, r.unroutedHops(ctx, m, n, &expansion.Unrouted[0].List[0].Decision)...)
		default:
			hops = append(hops, r.routedHops(ctx, m, n, &expansion.Groups[0])...)
		}
	}
	return hops[:min(len(hops), maxHops)], len(hops) <= maxHops
}

// expandAlias adds the expansion of recipient n to m. It returns a hop only if the mail ends here.
func expandAlias(m *message, n uint32, d *route.Decision) []*hop {
	events, err := recipient.Expand(m.Message, n, d)
	if err != nil {
		return []*hop{newHop(m, n, d.Router).failWith(api.StageRoute, err.Error())}
	}
	if len(d.Children) == 0 {
		return []*hop{newHop(m, n, d.Router).failWith(api.StageRoute, "router "+d.Router+" discards the mail")}
	}
	m.Recipients[n].Expansion = &state.Expansion{Router: d.Router, Handling: d.Handling}
	m.Recipients[n].Complete(state.Expanded)
	for _, part := range events.Parts {
		for _, c := range part.Children {
			m.Recipients = append(m.Recipients, state.Recipient{Recipient: c.Recipient, Parent: n + 1, Item: c.Item, SkipHandling: c.SkipHandling})
		}
	}
	return nil
}

// unroutedHops returns the failed hops that explain why the decision d has rejected or deferred recipient n of m.
func (r *testRun) unroutedHops(ctx context.Context, m *message, n uint32, d *route.Decision) []*hop {
	if hops := r.unusableHops(ctx, m, n, d.Router); len(hops) > 0 && d.DependsOnNode() {
		return hops
	}
	h := newHop(m, n, d.Router)
	stage := api.StageRoute
	if d.Reply.Enhanced == statusDNSFailure {
		stage = api.StageDNS
	}
	if r.Router.UsesMX(d.Router) && d.Reply.Enhanced != statusMisconfigured {
		stage = api.StageDNS
		h.Hop = m.Recipients[n].Address.Domain + "/mx"
	}
	return []*hop{h.failWith(stage, d.Reply.String())}
}

// routedHops returns the hops of a deliverable recipient. Each configured host is a hop of its own, so that a broken
// backup is noticed while the primary works. The MX hosts of a domain form one hop, because they are not ours to test.
func (r *testRun) routedHops(ctx context.Context, m *message, n uint32, g *recipient.Group) (hops []*hop) {
	for _, t := range g.Targets() {
		hosts := map[string][]route.Host{}
		for _, host := range t.Hosts {
			name := m.Recipients[n].Address.Domain + "/mx"
			if t.Configured {
				name = hopName(host)
			}
			hosts[name] = append(hosts[name], host)
		}
		if len(t.Hosts) == 0 {
			hosts["transport "+t.Transport] = nil
		}
		suspended := r.o.Suspensions.SuspendedBy(m.Message, n, r.o.Sites.NewDiagnostic(t)) != ""
		first := len(hops)
		for name, list := range hosts {
			part := t
			part.Hosts = list
			h := newHop(m, n, g.Router)
			h.Hop = name
			h.Transport = t.Transport
			h.target = &part
			h.handling = g.Handling
			h.suspended = suspended
			hops = append(hops, h)
		}
		slices.SortFunc(hops[first:], func(a, b *hop) int {
			return cmp.Or(a.target.Hosts[0].Group-b.target.Hosts[0].Group, cmp.Compare(a.Hop, b.Hop))
		})
	}
	return append(hops, r.unusableHops(ctx, m, n, g.Router)...)
}

// hopName returns the configured name of a host, in the form of route.ConfiguredHop.Name.
func hopName(h route.Host) string {
	name, isMX := strings.CutSuffix(cmp.Or(h.Alias, h.Name), "/mx")
	name = net.JoinHostPort(name, strconv.Itoa(int(h.Port)))
	if isMX {
		return name + "/mx"
	}
	return name
}

// unusableHops returns the configured hops of a router that have no address or no egress settings. Delivery silently
// passes over them.
func (r *testRun) unusableHops(ctx context.Context, m *message, n uint32, router string) (hops []*hop) {
	for _, configured := range r.configuredHops(ctx) {
		if configured.Router != router || configured.Name == "" {
			continue
		}
		if h := r.resolveHop(ctx, configured, m, n); h != nil && h.Result == api.TestFailed {
			hops = append(hops, h)
		}
	}
	return hops
}

// unknownMail returns the means to evaluate expressions for mail of which nothing is known.
func (s *Settings) unknownMail() policy.PartialEvaluator {
	return policy.PartialEvaluator{Env: s.File.Env(), Input: &policy.Input{}}
}

// configuredHops returns the hops that do not depend on the mail.
func (s *Settings) configuredHops(ctx context.Context) []route.ConfiguredHop {
	return s.Router.ConfiguredHops(ctx, s.unknownMail())
}

// resolveHop finds the addresses and egress settings of a configured hop for recipient n of m. It returns nil for one
// of the cluster's own listeners, which delivery never uses.
func (r *testRun) resolveHop(ctx context.Context, configured route.ConfiguredHop, m *message, n uint32) *hop {
	h := newHop(m, n, configured.Router)
	h.Hop = configured.Name
	h.Transport = configured.Transport
	d := configured.Route(ctx)
	if d.Kind != route.Deliver {
		switch {
		case d.Reply.Enhanced == statusLoop:
			return nil
		case configured.Name == "":
			return h.failWith(api.StageRoute, d.Reply.Text)
		case d.Reply.Enhanced == statusDNSFailure:
			return h.failWith(api.StageDNS, d.Reply.Text)
		default:
			return h.failWith(api.StageDNS, "the host does not exist, or has only ignored addresses (ignore_target_hosts)")
		}
	}
	h.Hop = cmp.Or(h.Hop, "transport "+h.Transport)
	t, err := r.o.Sites.WithEgress(d.Target, recipient.PolicyVariables(m.Message, n), m.Accepted.ID)
	switch {
	case errors.Is(err, egress.ErrNoAddress):
		return h.failWith(api.StageConnection, err.Error())
	case err != nil: // the transport's expressions may work for the mail that really takes this hop
		h.addStep(api.StageRoute, api.TestUnknown, err.Error())
		return h
	}
	h.target = &t
	return h
}
