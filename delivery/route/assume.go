package route

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/security/tlspolicy"
)

// Assumption describes a router that takes a recipient provided that its hosts resolve.
type Assumption struct {
	Router string
	Rcpt   mail.Address
	// MX is set if the hosts are those of the recipient's domain. MayPass is set if the DNS result could send
	// the recipient to another router.
	MX, MayPass bool
}

// assumeHosts returns a router's decision without looking up its hosts. The target is Configured, its Key is a
// description for humans, and its Hosts have no addresses. Its TLS is the mode that the router enforces. The targets of
// upstreams have only their TLS and TLSRequirements.
func (w *walk) assumeHosts(r *router, rcpt mail.Address) Decision {
	if err := w.assume(Assumption{r.Name, rcpt, r.MX, r.HostOptions.mayPass()}); err != nil {
		return deferDecision(r.Name, "4.3.5", err.Error())
	}
	via := w.described[r]
	if via == "" { // the router was built by evalHostTemplates
		via = r.describe()
	}
	d := Decision{Kind: Deliver, Router: r.Name, Target: Target{
		Key: via, Hosts: r.unresolvedHosts(), UnresolvedMX: r.usesMX(), Transport: r.Transport,
		Configured: true, TLS: r.enforcedTLS(), TLSRequirements: r.TLSRequirements,
	}}
	if len(r.upstreams) > 0 {
		d.Upstreams = &Upstreams{}
	}
	for i := range r.upstreams {
		d.Upstreams.Targets = append(d.Upstreams.Targets, Target{TLS: r.upstreams[i].enforcedTLS(), TLSRequirements: r.upstreams[i].TLSRequirements})
	}
	return d
}

// enforcedTLS returns the mode that comes closest to what the router requires of every host.
func (r *router) enforcedTLS() TLSMode {
	switch {
	case r.TLSRequirements.DANE == tlspolicy.DANERequire:
		return TLSVerify
	case TLSRequire.exceeds(r.TLS) && r.usesImplicitTLS():
		return TLSRequire
	}
	return r.TLS
}

// unresolvedHosts returns the names and ports of the router's hosts, including those of its upstreams. The hosts that a
// message may try first are in group 0.
func (r *router) unresolvedHosts() (hosts []Host) {
	rank := 0
	for i, upstream := range r.HostOptions.Upstreams[:len(r.upstreams)] {
		if i > 0 && (upstream.Weight == 0 || r.HostOptions.Upstreams[i-1].Weight == 0) {
			rank++
		}
		for _, h := range r.upstreams[i].unresolvedHosts() {
			h.Group += rank
			hosts = append(hosts, h)
		}
	}
	for i, group := range slices.Concat(r.groups, r.fallback) {
		for _, e := range group {
			hosts = append(hosts, Host{Name: e.name, Port: e.port, Group: rank + i})
		}
	}
	return hosts
}

// usesMX reports whether the router or one of its upstreams looks up MX records.
func (r *router) usesMX() bool {
	for i := range r.upstreams {
		if r.upstreams[i].usesMX() {
			return true
		}
	}
	for _, group := range slices.Concat(r.groups, r.fallback) {
		for _, e := range group {
			if e.mx {
				return true
			}
		}
	}
	return r.MX
}

// describe returns a human-readable list of the router's hosts, with any non-default transport and TLS mode.
func (r *router) describe() string {
	var upstreams []string
	for i := range r.upstreams {
		upstream := r.upstreams[i].describe()
		if weight := r.HostOptions.Upstreams[i].Weight; weight > 0 {
			upstream += fmt.Sprint(" with weight ", weight)
		}
		upstreams = append(upstreams, upstream)
	}
	if len(upstreams) > 0 {
		return strings.Join(upstreams, ", or ")
	}
	if r.MX {
		upstreams = append(upstreams, strings.TrimSuffix(fmt.Sprint("their MX on port ", r.Port), " on port 25"))
	}
	for _, group := range slices.Concat(r.groups, r.fallback) {
		names := make([]string, len(group))
		for i, e := range group {
			names[i] = strings.Replace(strings.TrimSuffix(e.String(), ":25"), ":25/mx", "/mx", 1)
		}
		slices.Sort(names)
		upstreams = append(upstreams, strings.Join(names, " and "))
	}
	text := strings.Join(upstreams, ", then ")
	if r.Transport != "smtp" {
		text += " by transport " + r.Transport
	}
	if r.TLS != TLSTry {
		text += " with tls: " + string(r.TLS)
	}
	return text
}

// EachFinalDecision routes a recipient through all aliases and calls f with each final decision. An alias that discards the
// mail is reported with the kind Expand.
func (t *Table) EachFinalDecision(ctx context.Context, input *policy.Input, f func(Request, Decision)) error {
	return (&preview{onFinal: f}).follow(ctx, t, Request{Input: input})
}
