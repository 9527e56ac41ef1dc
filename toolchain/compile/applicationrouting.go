package compile

import (
	"crypto/sha256"
	"fmt"
	"net/netip"

	"quorumta/config"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
	"quorumta/queue/event"
)

// applicationRouting returns the routers and sandboxes of the declared applications.
func applicationRouting(set *applications.Set) route.Applications {
	out := route.Applications{Routers: map[string]string{}, Restricted: map[string]bool{}}
	hasSandbox := false
	sum := sha256.New()
	for _, e := range set.Entries() {
		if e.Router != "" {
			out.Routers[e.Name] = e.Router
			fmt.Fprintln(sum, e.Name, e.Router)
		}
		if e.RestrictsRecipients() {
			out.Restricted[e.Name] = true
		}
		if e.Sandbox != nil {
			hasSandbox = true
			fmt.Fprintln(sum, *e.Sandbox, e.Networks, e.NamedNetworks, e.Users)
		}
	}
	if hasSandbox || len(out.Routers) > 0 {
		out.Digest = fmt.Sprintf("%.8x", sum.Sum(nil))
	}
	if hasSandbox {
		out.Sandbox = func(input *policy.Input) *event.Sandbox { return (*event.Sandbox)(configuredSandbox(set, input)) }
	}
	return out
}

// configuredSandbox returns the sandbox for a message, or nil. It also finds that of a message that was accepted before its
// entry existed, and of a DSN about one.
func configuredSandbox(set *applications.Set, input *policy.Input) *applications.Sandbox {
	switch owner := input.Application; owner.Kind {
	case mail.KindNamed:
		return set.SandboxOf(set.ByName(owner.Name), input.ClientIP)
	case mail.KindLogin:
		return set.SandboxOf(set.Identify(applications.Client{Login: owner.Name}), input.ClientIP)
	case mail.KindClient:
		addr, _ := netip.ParseAddr(owner.Name) // an invalid address is in no network
		return set.SandboxOf(nil, addr)
	}
	return nil // the relay's own mail, such as an alert
}

// SelectiveRouters returns the names of the routers that may send only a part of a domain's mail to their hosts, such as
// that of one application. A reroute of the domain replaces these hosts too.
func SelectiveRouters(f *config.File, domain string) (names []string) {
	named := map[string]bool{}
	for i := range f.Applications {
		named[f.Applications[i].Router] = true
	}
	input := &policy.Input{Rcpt: mail.Address{Local: "postmaster", Domain: domain}, Queries: policy.NewOfflineCache()}
	p := policy.PartialEvaluator{Env: f.Env(), Input: input, KnownVariables: []string{"rcpt.domain"}}
	for i := range f.Routers {
		r := &f.Routers[i]
		canMatch, canBeFalse := p.EvalCondition(r.If)
		hasHosts := r.MX != nil || len(r.Hosts)+len(r.Upstreams) > 0
		if hasHosts && (named[r.Name] || (canMatch && canBeFalse)) {
			names = append(names, r.Name)
		}
	}
	return names
}
