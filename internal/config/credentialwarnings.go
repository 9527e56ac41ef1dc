package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"quorumta/internal/config/egress"
	"quorumta/internal/system/hostpattern"
)

// transportUse describes the next hops to which one router delivers through a transport.
type transportUse struct {
	router *Router
	// path is the router's key path.
	path string
	mx   bool
	// lists holds the router's lists of hosts: its own, its fallback hosts and those of each upstream.
	lists [][]string
}

// credentialWarnings warns about relay credentials that would reach the wrong hosts, or none.
func (f *File) credentialWarnings() (out []string) {
	for i, t := range f.Transports {
		if t.SMTP == nil {
			continue
		}
		uses := f.usesOfTransport(t.Name)
		for j := range t.SMTP.Auth {
			l, path := &t.SMTP.Auth[j], fmt.Sprintf("transports[%d].smtp.auth[%d]", i, j)
			switch {
			case len(l.Hosts) > 0 && len(uses) > 0 && !slices.ContainsFunc(uses, func(u transportUse) bool { return u.mayReach(l.Hosts) }):
				message := fmt.Sprintf("these credentials are never sent, because none of their hosts is a host of a router that uses transport %s", t.Name)
				out = append(out, f.ErrorAt(path+".hosts", message).Error())
			case len(l.Hosts) == 0 && (l.Password+l.PasswordFile+l.TokenFile != "" || l.OAuth != nil):
				out = append(out, f.leakWarnings(t.Name, path, l, uses)...)
			}
		}
	}
	return out
}

// usesOfTransport returns the routers that deliver through the named SMTP transport, in order.
func (f *File) usesOfTransport(name string) (uses []transportUse) {
	for i := range f.Routers {
		r := &f.Routers[i]
		u := transportUse{router: r, path: fmt.Sprintf("routers[%d]", i)}
		if cmp.Or(r.Transport, "smtp") == name && (r.MX != nil || len(r.Hosts) > 0) {
			u.mx, u.lists = r.MX != nil, [][]string{slices.Concat(r.Hosts...), r.Fallback}
		}
		for k := range r.Upstreams {
			if one := r.UpstreamRouter(k); cmp.Or(one.Transport, "smtp") == name {
				u.lists = append(u.lists, slices.Concat(one.Hosts...))
			}
		}
		if u.lists != nil {
			uses = append(uses, u)
		}
	}
	return uses
}

// mayReach reports whether the router can deliver to a host that matches one of the patterns.
func (u transportUse) mayReach(patterns []string) bool {
	return u.mx || slices.ContainsFunc(slices.Concat(u.lists...), func(entry string) bool {
		h := hostpattern.Parse(entry)
		unknown := h.Template != "" || strings.HasSuffix(h.Name, "/mx") || !strings.ContainsAny(h.Name, ".:")
		return unknown || hostpattern.Match(patterns, h)
	})
}

var (
	// nextHopVariable matches the variables through which expressions select credentials by next hop.
	nextHopVariable = regexp.MustCompile(`\b(site\.hosts|rcpt\.data)\b`)
	// anyHostKey matches lookup keys that find credentials whatever the host is: the sender, or a constant that
	// is tried after the host's name.
	anyHostKey = regexp.MustCompile(`\bsender\b|site\.hosts \+ \["`)
)

// isSelectedByHost reports whether the expressions of an auth entry tie its credentials to hosts.
func isSelectedByHost(l *egress.Login) bool {
	texts := l.User + l.Password
	return nextHopVariable.MatchString(l.If) || nextHopVariable.MatchString(texts) && !anyHostKey.MatchString(texts)
}

// leakWarnings returns a warning for each router that can send the credentials l, which name no hosts, to MX
// hosts or to hosts of different operators.
func (f *File) leakWarnings(transport, path string, l *egress.Login, uses []transportUse) (out []string) {
	byHost := isSelectedByHost(l)
	if byHost && l.PerHost {
		return nil
	}
	if last := slices.IndexFunc(uses, func(u transportUse) bool { return l.If != "" && u.router.If == l.If }); last >= 0 {
		uses = uses[:last+1] // later routers do not see this mail
	}
	for _, u := range uses {
		compared := uses
		if byHost { // the expressions tell routers apart, but not the hosts of one router
			compared = []transportUse{u}
		}
		var to string
		switch operators := hostOperators(compared); {
		case u.mx && !byHost:
			to = "the MX hosts of recipient domains"
		case !byHost && !HasExpression(l.Password) && slices.ContainsFunc(slices.Concat(u.lists...), HasExpression):
			to = "any host that its expressions yield"
		case len(operators) > 1 && len(slices.Concat(u.lists...)) > 0:
			to = strings.Join(slices.Concat(u.lists...), ", ") + ", and not all hosts that receive them are related"
		default:
			continue
		}
		message := fmt.Sprintf("router %s can send the credentials of transport %s to %s; list the servers that they belong to in %s.hosts", u.router.Name, transport, to, path)
		out = append(out, f.ErrorAt(u.path, message).Error())
	}
	return out
}

// hostOperators returns one name for each party that appears to operate the routers' hosts: a registered domain,
// or a template. IP addresses and short names count as one party if they are in the same list.
func hostOperators(uses []transportUse) map[string]bool {
	operators, addresses := map[string]bool{}, map[string]string{}
	for _, u := range uses {
		for _, list := range u.lists {
			first := ""
			for _, entry := range list {
				h := hostpattern.Parse(entry)
				name := strings.TrimSuffix(h.Name, "/mx")
				domain, err := publicsuffix.EffectiveTLDPlusOne(name)
				if _, notIP := netip.ParseAddr(name); h.Template == "" && (err != nil || notIP == nil) {
					first = cmp.Or(first, addresses[name], name)
					domain, addresses[name] = first, first
				}
				operators[cmp.Or(h.Template, domain)] = true
			}
		}
	}
	return operators
}
