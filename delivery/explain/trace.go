package explain

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorumta/delivery/egress"
	"quorumta/delivery/failures"
	"quorumta/delivery/limit"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/providers"
	"quorumta/security/tlspolicy"
)

// Trace describes how a recipient would be routed now, and which rules apply. Its JSON form is a stable
// interface.
type Trace struct {
	// Steps are the routers' results, in order.
	Steps []route.Step `json:"steps"`
	// Result is deliver, expand, discard, fail or defer.
	Result    string `json:"result"`
	Router    string `json:"router,omitempty"`
	Reply     string `json:"reply,omitempty"`
	Transport string `json:"transport,omitempty"`
	TLS       string `json:"tls,omitempty"`
	// Site is the destination key. Mail with the same key shares connections and limits.
	Site  string `json:"site,omitempty"`
	Hosts []Host `json:"hosts,omitempty"`
	// Egress describes the egress settings: pool, source addresses, EHLO name, login and proxies.
	Egress []string `json:"leaves,omitempty"`
	// Suspension describes the destination's suspension and Backoff its backoff; each is "" if there is none.
	Suspension string `json:"order,omitempty"`
	Backoff    string `json:"rests,omitempty"`
	// Limits describes the configured and adaptive limits, and their current usage.
	Limits []string `json:"limits,omitempty"`
	// OtherUpstreams lists the router's alternative upstreams, in order.
	OtherUpstreams []Trace `json:"otherwise,omitempty"`
}

// Traced is the trace of one recipient of a message.
type Traced struct {
	Recipient uint32 `json:"Recipient"`
	Trace     Trace  `json:"Trace"`
}

// Host is one address of a next hop. Hosts are listed in the order in which they are tried.
type Host struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Port    uint16 `json:"port"`
	Group   int    `json:"group"`
	// TLS is the TLS policy for the host, with its reasons.
	TLS *tlspolicy.Reason `json:"tls,omitempty"`
	// Failure describes a known failure of the host: its start, the next attempt and the retry rule. It is "" if
	// there is none.
	Failure string `json:"bad,omitempty"`
}

// Tracer holds the sources of a Trace. If Failures, Limits, Profiles or Site is nil, that information is omitted.
type Tracer struct {
	Router *route.Table
	TLS    *tlspolicy.Checker
	// WithEgress adds the egress settings to a target.
	WithEgress func(t route.Target, f *policy.Input) (route.Target, error)
	// Failures records failing hosts, and Retry holds the rules that apply to them.
	Failures *failures.Table
	Retry    *retry.Rules
	// Limits and Profiles supply the limits for a destination that is not in use yet.
	Limits   limit.Rules
	Profiles *providers.Table
	// Caveat, if not nil, returns why a rule from Limits may not apply at a destination with configured hosts, or "".
	Caveat func(rule string, dest limit.Destination) string
	// Site returns the destination with the given key, or nil. DescribeSuspension describes its suspension.
	Site               func(key string) *site.Site
	DescribeSuspension func(s *site.Site) string
	Now                func() time.Time
}

// Trace routes a recipient of a message with envelope e, and collects the settings and limits that apply at
// the destination. It queries DNS but changes nothing.
func (t *Tracer) Trace(ctx context.Context, q route.Request, e *mail.Envelope) (Trace, route.Decision) {
	q.Explain = true
	d := t.Router.Route(ctx, q)
	out := Trace{Steps: append([]route.Step{}, d.Steps...), Router: d.Router, Result: resultNames[d.Kind], Reply: d.Reply.String()}
	if d.Kind != route.Deliver {
		if d.Kind == route.Expand {
			out.Reply = ""
			if len(d.Children) == 0 {
				out.Result = "discard"
			}
		}
		return out, d
	}
	out.Reply = ""
	if d.Upstreams == nil {
		return t.traceTarget(ctx, out, d.Target, &q, e), d
	}
	var upstreams []Trace
	for _, target := range d.Upstreams.Targets {
		target.Data = d.Target.Data
		upstreams = append(upstreams, t.traceTarget(ctx, Trace{Steps: []route.Step{}, Router: out.Router, Result: out.Result}, target, &q, e))
	}
	i := max(0, slices.IndexFunc(upstreams, func(upstream Trace) bool { return upstream.Result == out.Result }))
	first := upstreams[i]
	first.Steps = out.Steps
	first.OtherUpstreams = slices.Delete(upstreams, i, i+1)
	return first, d
}

// traceTarget returns out with the egress settings, hosts, TLS policy and limits of target added.
func (t *Tracer) traceTarget(ctx context.Context, out Trace, target route.Target, q *route.Request, e *mail.Envelope) Trace {
	target, err := t.WithEgress(target, q.Input)
	if err != nil {
		out.Result = resultNames[route.Defer]
		out.Reply = "451 4.3.5 " + err.Error()
		return out
	}
	resolvedCount := len(target.Hosts)
	target.Hosts = slices.DeleteFunc(slices.Clone(target.Hosts), func(h route.Host) bool { return !target.Egress.CanReach(h.Addr) })
	if resolvedCount > 0 && len(target.Hosts) == 0 {
		out.Result = resultNames[route.Defer]
		out.Reply = "451 4.3.5 transport " + target.Transport + " cannot reach any IP address of the destination from this node"
		return out
	}
	target.LookupTLSPolicy(ctx, t.TLS, e)
	out.Transport = target.Transport
	out.Site = target.Key
	out.Egress = describeEgress(target.Egress)
	if len(target.Hosts) > 0 {
		out.TLS = string(target.TLS)
	}
	for _, h := range target.Hosts {
		x := Host{Name: h.Name, Address: h.Addr.String(), Port: h.Port, Group: h.Group, Failure: t.describeHostFailure(h, q, &target)}
		if target.Policy != nil {
			reason := h.Policy(target.Policy).Explain(ctx, h.Name, h.Port)
			x.TLS = &reason
		}
		out.Hosts = append(out.Hosts, x)
	}
	t.addLimits(&out, target, q.Input.Rcpt.Domain)
	return out
}

// resultNames maps each kind of routing decision to its name in Trace.Result.
var resultNames = map[route.Kind]string{route.Deliver: "deliver", route.Expand: "expand", route.Fail: "fail", route.Defer: "defer"}

// describeHostFailure describes the known failure of h and its retry rule, or returns "" if h is not failing.
func (t *Tracer) describeHostFailure(h route.Host, q *route.Request, target *route.Target) string {
	if t.Failures == nil {
		return ""
	}
	f, ok := t.Failures.Get(failures.HostKey(h.Name, route.HostAddrPort(h).String()))
	if !ok {
		return ""
	}
	now := t.Now()
	text := fmt.Sprintf("failing since %s, most recently on node %s: %s", formatTime(f.First), f.Node, f.Reply.Describe())
	if !f.Next.IsZero() {
		text += "; next attempt " + formatTime(f.Next)
	}
	plan := t.Retry.Plan(retry.Error{
		Recipient: q.Input.Rcpt, Sender: q.Input.Sender, Kind: f.Kind, Reply: f.Reply, MX: !target.Configured,
		Since: f.First, FirstFailed: f.First, Now: now,
	})
	switch {
	case len(plan.Steps) == 0:
		return text + "; retry rule " + ruleName(plan.Rule) + ", the first failure is final"
	case plan.Step < len(plan.Steps):
		return text + "; retry rule " + ruleName(plan.Rule) + ", step " + plan.Steps[plan.Step].String()
	}
	return text + "; retry rule " + ruleName(plan.Rule) + ", past its last cutoff"
}

// ruleName returns rule, or "(default)" if it is empty.
func ruleName(rule string) string {
	if rule == "" {
		return "(default)"
	}
	return rule
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// addLimits adds the destination's limits to out, with its usage, suspension and backoff if it is in use.
func (t *Tracer) addLimits(out *Trace, target route.Target, domain string) {
	var activeSite *site.Site
	if t.Site != nil {
		activeSite = t.Site(target.Key)
	}
	if activeSite == nil {
		dest := site.DestinationOf(target, site.Origin{Router: out.Router, Domain: domain})
		var siteRule, addressRule *limit.Rule
		if t.Limits != nil {
			siteRule, addressRule = t.Limits(dest)
		}
		if siteRule == nil && t.Profiles != nil {
			siteRule = site.ProviderRule(t.Profiles.ProviderOf(dest.Hosts...), target, 1)
		}
		if siteRule != nil {
			out.Limits = append(out.Limits, describeRule(siteRule)+t.describeCaveat(siteRule, &target, dest))
		}
		if addressRule != nil && dest.Address != "" {
			out.Limits = append(out.Limits, describeRule(addressRule)+", for all mail from "+dest.Address+t.describeCaveat(addressRule, &target, dest))
		}
		return
	}
	s := activeSite.Status()
	out.Suspension = t.DescribeSuspension(activeSite)
	if !s.BackoffUntil.IsZero() {
		out.Backoff = "until " + formatTime(s.BackoffUntil) + " after " + FormatFailure(s.Failure.Host, s.Failure.Reply)
	}
	out.Limits = append(out.Limits, fmt.Sprintf("%d of %d connections in use on this node", s.Connections, s.Limit))
	for i := range s.Used {
		u := &s.Used[i]
		text := describeRule(&u.Rule) + fmt.Sprintf("; %d connections on this node", u.Connections)
		switch {
		case u.NoShare:
			text += ", this node currently has no share of the rate limits"
		case u.Wait > 0:
			text += ", rate limit reached for the next " + u.Wait.Truncate(time.Millisecond).String()
		}
		if s.Shared {
			text += fmt.Sprintf(", this node's share of the rate limits is %.0f%%", 100*s.Share)
		}
		out.Limits = append(out.Limits, text)
	}
}

// describeCaveat returns the caveat about r in parentheses, or "".
func (t *Tracer) describeCaveat(r *limit.Rule, target *route.Target, dest limit.Destination) string {
	if t.Caveat == nil || !target.Configured {
		return ""
	}
	if text := t.Caveat(r.Name, dest); text != "" {
		return " (" + text + ")"
	}
	return ""
}

// describeRule returns the name and limits of r as one line of text.
func describeRule(r *limit.Rule) string {
	words := r.Describe()
	for i := range r.Patterns {
		words = append(words, "replies matching "+r.Patterns[i].Match.String())
	}
	name := "rule " + r.Name
	if r.Name == "" {
		name = "adaptive throttling"
	}
	if len(words) == 0 {
		return name + ": no limits"
	}
	return name + ": " + strings.Join(words, ", ")
}

// describeEgress returns one phrase for each egress setting in cfg.
func describeEgress(cfg *egress.Config) (words []string) {
	if cfg == nil {
		return nil
	}
	add := func(is bool, format string, args ...any) {
		if is {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	for part := range strings.FieldsSeq(cfg.Key) {
		name, ok := strings.CutPrefix(part, "pool=")
		add(ok, "pool %s", name)
	}
	for _, from := range []netip.Addr{cfg.Source4, cfg.Source6} {
		add(from.IsValid(), "from %s", from)
	}
	add(cfg.HeloName != "", "EHLO %s", cfg.HeloName)
	if cfg.Login != nil {
		add(true, "login %s", cfg.Login.User)
	}
	for _, s := range cfg.Socks {
		add(true, "via SOCKS server %s", s.Server)
	}
	add(cfg.Proxy.Server.IsValid(), "via PROXY server %s", cfg.Proxy.Server)
	return words
}
