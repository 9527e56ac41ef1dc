package recipient

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/state"
	"quorumta/security/tlspolicy"
)

// RoutingResult is the result of routing the recipients of a message.
type RoutingResult struct {
	// Groups holds the deliverable recipients by destination, in order of first appearance.
	Groups []Group
	// Unrouted holds the recipients that routing failed or deferred, grouped by their handling.
	Unrouted []Unrouted
	// Expanded holds the recipients that are aliases or lists.
	Expanded []Routed
}

// Group is a set of recipients with the same router, destination and handling.
type Group struct {
	// NextHops is as in route.Decision.
	NextHops string
	Target   route.Target
	// Upstreams, unless nil, lists all upstreams in the order for this message. Target is one of them.
	Upstreams  *route.Upstreams
	Router     string
	Handling   mail.Handling
	Recipients []uint32

	// isSandboxMailbox is set if the recipients receive the mail that a sandbox redirects.
	isSandboxMailbox bool
}

// Targets returns all destinations for the group, in order of preference.
func (g *Group) Targets() []route.Target {
	if g.Upstreams == nil {
		return []route.Target{g.Target}
	}
	return g.Upstreams.Targets
}

// Unrouted is a set of failed or deferred recipients whose DSNs go to the same address.
type Unrouted struct {
	Handling mail.Handling
	List     []Routed
}

// Routed is a recipient's index with its routing decision.
type Routed struct {
	N        uint32
	Decision route.Decision
}

// RoutingRules holds the configuration for routing and grouping recipients.
type RoutingRules struct {
	Router *route.Table
	// TLS looks up the TLS policies of domains; nil disables the lookups.
	TLS *tlspolicy.Checker
	// RewritesForwarded is set if forwarded mail gets a different reverse-path.
	RewritesForwarded bool
	// TransportUsesVars reports whether a transport's expressions use variables. If they do not, or TransportUsesVars is nil, recipients
	// that differ only in variables share a group.
	TransportUsesVars func(transport string) bool
	// OverrideHosts returns the operator's routing override for a recipient, and whether it could be determined. If
	// nil, only the message's own override applies.
	OverrideHosts func(m *state.Message, n uint32) (hosts []string, known bool)
	// WithEgress adds a recipient's egress settings to a target. An error makes the target unusable for now.
	WithEgress func(ctx context.Context, t route.Target, f *policy.Input, id mail.MessageID) (route.Target, error)
}

// groupKey is what the recipients of a group have in common.
type groupKey struct {
	router, target, handling, domain string
	forwarded                        bool // may need a different reverse-path
	isSandboxMailbox                 bool
}

// RouteAndGroup routes the given recipients of m and groups the results.
func (r *RoutingRules) RouteAndGroup(ctx context.Context, opener Opener, m *state.Message, recipients []uint32) (result RoutingResult) {
	groups := map[groupKey]int{}
	unroutedIndex := map[string]int{}
	fields := HeaderLoader(opener, &m.Accepted)
	span := trace.SpanFromContext(ctx)
	var redirected *mail.Handling // computed on first use
	for _, n := range recipients {
		q := RoutingRequest(m, n, fields)
		q.Input.Span = span
		overrideKnown := true
		if r.OverrideHosts != nil {
			q.OverrideHosts, overrideKnown = r.OverrideHosts(m, n)
		}
		decision := r.Router.Route(ctx, q)
		if decision.Kind == route.Deliver && !overrideKnown { // the operator may have rerouted this next hop
			reply := mail.Reply{Code: 451, Enhanced: "4.3.0", Text: "a lookup failed while checking whether the next hop is rerouted"}
			decision = route.Decision{Kind: route.Defer, Router: decision.Router, Reply: reply}
		}
		decision = r.applyEgress(ctx, decision, q.Input, m.Accepted.ID)
		handling := m.Handling(n).Merge(decision.Handling)
		switch decision.Kind {
		case route.Deliver:
			g := Group{Upstreams: decision.Upstreams, Target: decision.Target, Router: decision.Router, NextHops: decision.NextHops, Handling: handling}
			g.isSandboxMailbox = isSandboxMailbox(r.Router, &q)
			if g.isSandboxMailbox {
				if redirected == nil {
					redirected = sandboxHandling(m)
				}
				g.Handling = handling.Merge(*redirected)
			}
			key := r.prepareGroup(ctx, &g, &m.Accepted.Envelope, q.Input.Rcpt.Domain)
			key.forwarded = r.RewritesForwarded && IsForwarded(m, n)
			i, ok := groups[key]
			if !ok {
				i = len(result.Groups)
				groups[key] = i
				result.Groups = append(result.Groups, g)
			}
			result.Groups[i].Recipients = append(result.Groups[i].Recipients, n)
		case route.Expand:
			result.Expanded = append(result.Expanded, Routed{n, decision})
		default:
			r.TLS.CountDNSSECFailure(decision.BogusDomain)
			handling.Vars = nil // DSNs do not use variables
			i, ok := unroutedIndex[handling.Key()]
			if !ok {
				i = len(result.Unrouted)
				unroutedIndex[handling.Key()] = i
				result.Unrouted = append(result.Unrouted, Unrouted{Handling: handling})
			}
			result.Unrouted[i].List = append(result.Unrouted[i].List, Routed{n, decision})
		}
	}
	return result
}

// prepareGroup applies the TLS policy to the targets of g, and returns the group key for a recipient in
// domain. It clears the group's variables if no transport uses them.
func (r *RoutingRules) prepareGroup(ctx context.Context, g *Group, e *mail.Envelope, domain string) groupKey {
	key := groupKey{router: g.Router, isSandboxMailbox: g.isSandboxMailbox}
	usesVars := false
	targets := g.Targets()
	for i := range targets {
		t := &targets[i]
		t.LookupTLSPolicy(ctx, r.TLS, e)
		if i > 0 {
			key.target += "\n"
		}
		key.target += t.Key
		usesVars = usesVars || (r.TransportUsesVars != nil && r.TransportUsesVars(t.Transport))
		if t.Egress != nil && t.Egress.Limits.OneDomain {
			key.domain = domain
		}
	}
	g.Target = targets[0]
	if !usesVars {
		g.Handling.Vars = nil
	}
	key.handling = g.Handling.Key()
	return key
}

// applyEgress adds the egress settings to a Deliver decision. If that fails, it returns a Defer decision.
func (r *RoutingRules) applyEgress(ctx context.Context, x route.Decision, input *policy.Input, id mail.MessageID) route.Decision {
	if x.Kind != route.Deliver {
		return x
	}
	if x.Upstreams != nil {
		return r.applyEgressToUpstreams(ctx, x, input, id)
	}
	target, err := r.WithEgress(ctx, x.Target, input, id)
	if err != nil {
		return route.Decision{Kind: route.Defer, Router: x.Router, Reply: mail.Reply{Code: 451, Enhanced: "4.3.5", Text: err.Error()}}
	}
	x.Target = target
	return x
}

// applyEgressToUpstreams is applyEgress for several upstreams. It orders them for the message and drops
// unusable ones, and defers only if none remains.
func (r *RoutingRules) applyEgressToUpstreams(ctx context.Context, x route.Decision, input *policy.Input, id mail.MessageID) route.Decision {
	upstreams := route.Upstreams{Incomplete: x.Upstreams.Incomplete}
	var last route.Decision
	for _, t := range x.Upstreams.Ordered(id) {
		t.Data = x.Target.Data
		last = r.applyEgress(ctx, route.Decision{Kind: route.Deliver, Router: x.Router, Target: t}, input, id)
		if last.Kind == route.Deliver {
			upstreams.Targets = append(upstreams.Targets, last.Target)
		} else {
			upstreams.Incomplete = true
		}
	}
	if len(upstreams.Targets) == 0 {
		return last
	}
	x.Target = upstreams.Targets[0]
	x.Upstreams = &upstreams
	return x
}

// IsForwarded reports whether recipient n results from expansion to an address other than the one that the
// sender used. A recipient that expands to itself, as when a copy is added, is not forwarded.
func IsForwarded(m *state.Message, n uint32) bool {
	if m.Recipients[n].Parent == 0 {
		return false
	}
	list := m.Ancestors(n)
	return m.Recipients[list[len(list)-1]].Address != m.Recipients[n].Address
}
