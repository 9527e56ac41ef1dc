package compile

import (
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/delivery/route"
	"quorumta/delivery/route/aliases"
	"quorumta/internal/memo"
	"quorumta/policy"
	"quorumta/security/tlspolicy"
)

// NewAliasFileCache returns a cache of alias files that can be shared across reloads. It logs errors in them.
func NewAliasFileCache(log *slog.Logger, store *memo.Store) *aliases.Files {
	return &aliases.Files{Now: time.Now, Memo: store, OnErrors: func(path string, errs []aliases.LineProblem) {
		for _, failure := range errs {
			log.Warn("aliases: " + path + ":" + failure.String())
		}
	}}
}

// Routers compiles the routing table of f. o supplies the resolver and other dependencies, and tables the
// lookups. If o.Files is nil, a new alias cache is used.
func Routers(f *config.File, o route.Options, tables map[string]*Table, log *slog.Logger) (*route.Table, error) {
	o.Hostname = f.Hostname
	o.Applications = applicationRouting(f.ApplicationSet())
	if o.Files == nil {
		o.Files = NewAliasFileCache(log, f.Memo())
	}
	rewrites, err := Rewrites(f)
	if err != nil {
		return nil, err
	}
	o.Rewrite = recipientRewriter(rewrites)
	ownDomains, err := newOwnDomains(f)
	if err != nil {
		return nil, err
	}
	for i := range f.Routers {
		r, err := compileRouter(f, &f.Routers[i], tables)
		if redirect := f.Routers[i].Redirect; err == nil && r.Redirect != nil && (redirect == nil || redirect.Rewrite == nil || *redirect.Rewrite) {
			r.Redirect.Rewrite = o.Rewrite
		}
		if err != nil {
			return nil, &route.RouterError{Router: f.Routers[i].Name, Err: err}
		}
		if r.Redirect != nil && r.Redirect.Data == nil {
			r.Redirect.TakesBareKeys = ownDomains.forRouter(f, &f.Routers[i], r.If)
		}
		o.Routers = append(o.Routers, r)
	}
	// Add the built-in router for the next hop that a FILTER action names.
	const hop = "${vars." + policy.FilterVar + "}"
	if slices.ContainsFunc(f.Routers, func(r config.Router) bool { return r.Name == policy.FilterVar }) {
		return route.New(o) // the configuration defines its own filter router
	}
	filter, err := compileRouter(f, &config.Router{Name: policy.FilterVar, Hosts: config.Hosts{{hop}}}, tables)
	if err != nil {
		return nil, &route.RouterError{Router: policy.FilterVar, Err: err}
	}
	o.Filter = &filter
	return route.New(o)
}

// compiler compiles a router's expressions and accumulates the errors.
type compiler struct {
	env *policy.Env
	err error
}

// compileText compiles a string expression. It returns nil for "".
func (c *compiler) compileText(expr string) *policy.Text {
	if expr == "" {
		return nil
	}
	t, err := c.env.Text(expr, config.RouterVariableGroups()...)
	c.err = errors.Join(c.err, err)
	return t
}

// compileHosts compiles the host names of r that contain expressions, and lists the transports that they may
// select.
func (c *compiler) compileHosts(f *config.File, r *config.Router) route.HostTemplates {
	texts := route.HostTemplates{Hosts: map[string]*policy.Template{}, Transports: map[string]route.TransportInfo{}}
	for _, group := range append(r.Hosts[:len(r.Hosts):len(r.Hosts)], r.Fallback) {
		for _, host := range group {
			if !config.HasExpression(host) {
				continue
			}
			t, err := c.env.Template(host, config.RouterVariableGroups()...)
			c.err = errors.Join(c.err, err)
			texts.Hosts[host] = t
		}
	}
	for i := range f.Transports {
		t := &f.Transports[i]
		texts.Transports[t.Name] = route.TransportInfo{
			Hosts: t.NeedsHosts(), LMTP: t.LMTP != nil, ImplicitTLS: t.SMTP != nil && t.SMTP.TLS.Implicit, HasCA: t.SMTP != nil && t.SMTP.TLS.CA != "",
			Discards: t.Discard != nil,
		}
	}
	return texts
}

// compileRouter compiles one router.
func compileRouter(f *config.File, r *config.Router, tables map[string]*Table) (route.Router, error) {
	c := compiler{env: f.Env()}
	condition, err := c.env.Condition(r.If, config.RouterConditionGroups()...)
	c.err = errors.Join(c.err, err)
	out := route.Router{
		Name: r.Name, If: condition, Hosts: r.Hosts, MX: r.MX != nil, Accept: r.Accept,
		Affix: route.Affix{
			Prefixes: r.Prefix, Suffixes: r.Suffix, PrefixOptional: r.PrefixOptional, SuffixOptional: r.SuffixOptional,
		},
		HostOptions: hostOptions(f, r),
		Recipient:   route.RecipientSettings{Remove: r.HeadersRemove, Data: c.compileText(r.AddressData)},
		Flow:        route.Flow{Unseen: r.Unseen, Last: r.More != nil && !*r.More, Pass: r.PassRouter, Redirect: r.RedirectRouter},
		Transport:   r.Transport, Port: DefaultPort(f, r.Transport), TLS: route.TLSMode(r.TLS), PropagateTrace: r.Trace,
		TLSRequirements: tlspolicy.Requirements{DANE: tlspolicy.DANEMode(r.DANEMode()), STS: r.UsesMTASTS()},
	}
	out.HostOptions.Templates = c.compileHosts(f, r)
	if r.ErrorsTo != nil {
		out.Recipient.ErrorsTo = c.compileText(*r.ErrorsTo)
	}
	if r.Journal != "" {
		out.Recipient.Journal, err = c.env.Template(r.Journal, config.RouterVariableGroups()...)
		c.err = errors.Join(c.err, err)
	}
	for _, field := range r.HeadersAdd {
		out.Recipient.Add = append(out.Recipient.Add, c.compileText(field))
	}
	switch x := r.Redirect; {
	case x != nil:
		out.Redirect = &route.Redirect{
			Files: x.Files, Lookups: redirectLookups(x.Lookups, tables), Key: c.compileText(x.Key),
			Data: c.compileText(x.Data), Qualify: strings.ToLower(x.QualifyDomain),
			Commands: x.PipeTransport, Paths: x.FileTransport,
		}
	case r.Copy != "":
		out.Redirect = &route.Redirect{Data: c.compileText(r.Copy), Unseen: true}
	}
	return out, c.err
}

// hostOptions returns the settings with which r finds its next hops.
func hostOptions(f *config.File, r *config.Router) route.HostOptions {
	out := route.HostOptions{NotFound: route.Action(r.HostFindFailed), Self: route.Action(r.Self), Fallback: r.Fallback}
	for i, upstream := range r.Upstreams {
		upstreamRouter := r.UpstreamRouter(i)
		out.Upstreams = append(out.Upstreams, route.Upstream{
			Hosts: upstreamRouter.Hosts, Transport: upstreamRouter.Transport,
			Port: DefaultPort(f, upstreamRouter.Transport), TLS: route.TLSMode(upstreamRouter.TLS),
			TLSRequirements: tlspolicy.Requirements{DANE: tlspolicy.DANEMode(upstreamRouter.DANEMode())}, Weight: upstream.Weight,
		})
	}
	if r.PassOnTimeout {
		out.Timeout = route.ActionPass
	}
	env := f.Env()
	if nets := r.IgnoreTargetHosts; len(nets) > 0 {
		out.Ignore = func(a netip.Addr) bool {
			return slices.ContainsFunc(nets, func(net string) bool { return env.InNetwork(a, net) })
		}
	}
	if r.MX == nil {
		return out
	}
	domains := func(lists []string) func(string) bool {
		return func(domain string) bool {
			return slices.ContainsFunc(lists, func(list string) bool { return env.InList(domain, list) })
		}
	}
	out.MXDomains = domains(r.MX.MXDomains)
	out.MXFail = domains(r.MX.MXFailDomains)
	out.FailDefer = domains(r.MX.FailDeferDomains)
	out.SRV = r.MX.CheckSRV
	out.Secondary = r.MX.CheckSecondaryMX
	return out
}
