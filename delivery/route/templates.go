package route

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/policy"
	"quorumta/policy/taint"
)

// HostTemplates supports routers whose hosts contain expressions.
type HostTemplates struct {
	// Hosts maps each entry of Router.Hosts and Find.Fallback that has expressions to its template.
	Hosts map[string]*policy.Template
	// Transports lists the transports that a template may name.
	Transports map[string]TransportInfo
}

// TransportInfo describes a transport for the purpose of routing.
type TransportInfo struct {
	// Hosts is set if the transport connects to the router's hosts, and LMTP if it speaks LMTP.
	Hosts, LMTP bool
	// ImplicitTLS is set if it starts TLS before the greeting on every port.
	ImplicitTLS bool
	// HasCA is set if it has its own CA certificates to verify servers with.
	HasCA bool
	// Discards is set if it drops all mail.
	Discards bool
}

// defaultPort returns 24 for LMTP and 25 for SMTP.
func (c TransportInfo) defaultPort() uint16 {
	if c.LMTP {
		return 24
	}
	return 25
}

// lookupTimeout is an upper limit for each query to an external table, which also has its own timeout.
const lookupTimeout = time.Minute

// hasTemplates reports whether any of the hosts contains expressions.
func (t *HostTemplates) hasTemplates(groups ...[]string) bool {
	return slices.ContainsFunc(groups, func(group []string) bool {
		return slices.ContainsFunc(group, func(host string) bool { return t.Hosts[host] != nil })
	})
}

// hostEval evaluates a router's host templates for one recipient.
type hostEval struct {
	*router
	input *policy.Input
	// transport is the transport that the templates have named so far, or "".
	transport string
	// switched is set if that differs from the router's transport. Constant hosts are then skipped.
	switched bool
	// toRecipientDomain is set if the mail goes to the recipient's own domain.
	toRecipientDomain bool
	// decision is set if the templates decide the outcome themselves, for example with a rejection.
	decision *Decision
}

// evalHostTemplates returns the router with its host templates evaluated for one recipient. The result has
// constant hosts, uses MX or has a transport without hosts. It is nil if the Decision is final.
func (w *walk) evalHostTemplates(ctx context.Context, r *router, f *policy.Input) (*router, Decision) {
	if !r.HostOptions.Templates.hasTemplates(r.Hosts...) && !r.HostOptions.Templates.hasTemplates(r.HostOptions.Fallback) {
		return r, Decision{}
	}
	if f.Queries == nil {
		queryInput := *f
		queryInput.Queries = policy.NewQueryCache(ctx, lookupTimeout, nil)
		f = &queryInput
	}
	resolved := *r
	s := hostEval{router: &resolved, input: f}
	err := s.evalPrimary()
	if err == nil && s.decision == nil && s.Accept == "" {
		err = s.evalFallback()
	}
	switch {
	case errors.Is(err, errUntrustedHost):
		return nil, failDecision(r.Name, 550, "5.1.2", "the next hop was built from the address and is not a valid host name")
	case err != nil:
		return nil, deferDecision(r.Name, "4.3.5", "router "+r.Name+": "+taint.Unmark(err.Error()))
	case s.decision != nil:
		return nil, *s.decision
	}
	resolved.setTLSAndKey()
	resolved.nextHops = resolved.describeNextHops()
	return &resolved, Decision{}
}

// evalPrimary evaluates the router's hosts and updates its hosts, kind and transport accordingly.
func (he *hostEval) evalPrimary() error {
	if he.MX {
		return nil
	}
	groups, err := he.evalGroups(he.Hosts)
	if err != nil || he.decision != nil {
		return err
	}
	// A template has selected another transport, so evaluate the hosts again with its settings.
	if he.transport != "" && he.transport != he.Transport {
		he.Transport = he.transport
		he.switched = true
		groups, err = he.evalGroups(he.Hosts)
		if err != nil {
			return err
		}
	}
	transportInfo, known := he.HostOptions.Templates.Transports[he.Transport]
	switch {
	case known && !transportInfo.Hosts:
		he.Hosts = nil
		he.Accept = he.Transport
	case he.toRecipientDomain:
		he.Hosts = nil
		he.MX = true
	case len(groups) == 0:
		d := declineDecision(he.Name, "its hosts setting yields no host for this address")
		he.decision = &d
	}
	he.groups = groups
	return nil
}

// evalFallback evaluates the fallback hosts, which may not change the transport or the outcome.
func (he *hostEval) evalFallback() error {
	var list [][]string
	for _, host := range he.HostOptions.Fallback {
		list = append(list, []string{host})
	}
	he.toRecipientDomain = false
	groups, err := he.evalGroups(list)
	if err == nil && (he.decision != nil || he.toRecipientDomain || (he.transport != "" && he.transport != he.Transport)) {
		err = errors.New(`the "fallback" expression must return host names, not a transport or an action`)
	}
	he.fallback = groups
	he.HostOptions.Fallback = nil
	for _, group := range groups {
		he.HostOptions.Fallback = append(he.HostOptions.Fallback, group[0].String())
	}
	return err
}

// evalGroups evaluates groups of hosts. If a template is alone in its group, its hosts are tried in the order
// given.
func (he *hostEval) evalGroups(groups [][]string) (all [][]endpoint, err error) {
	for _, group := range groups {
		var hosts []endpoint
		for _, host := range group {
			found, err := he.evalHost(host)
			if err != nil || he.decision != nil {
				return nil, err
			}
			hosts = append(hosts, found...)
		}
		if len(group) > 1 && len(hosts) > 0 {
			all = append(all, hosts)
			continue
		}
		for _, e := range hosts {
			all = append(all, []endpoint{e})
		}
	}
	return all, nil
}

// evalHost evaluates one host entry into endpoints, or sets he.decision.
func (he *hostEval) evalHost(host string) ([]endpoint, error) {
	template := he.HostOptions.Templates.Hosts[host]
	if template == nil && he.switched {
		return nil, nil
	}
	if template == nil {
		e, err := parseEndpoint(host, he.Port)
		return []endpoint{e}, err
	}
	text, err := template.EvalMarked(he.input)
	if err != nil {
		return nil, err
	}
	return he.evalHop(host, text)
}

// CheckNextHop returns the error that defers the mail if a host template of the router yields text.
func (r *Router) CheckNextHop(text string) error {
	he := hostEval{router: &router{Router: *r}}
	_, err := he.evalHop("", text)
	return err
}

// errUnknownTransport means that a next hop starts with a name and a colon, and no transport has that name.
var errUnknownTransport = errors.New("unknown transport")

// hostListAdvice corrects a list of hosts in Exim's syntax.
const hostListAdvice = "separate hosts with commas instead of colons, as in [a.example], [b.example]"

// evalHop implements evalHost for the text that the template in host has yielded.
func (he *hostEval) evalHop(host, text string) ([]endpoint, error) {
	hop, err := ParseHopSpec(text)
	if err != nil && strings.Contains(text, " : ") {
		return nil, fmt.Errorf("next hop %q: %w; %s", text, err, hostListAdvice)
	}
	if err != nil {
		return nil, fmt.Errorf("next hop %q: %w", text, err)
	}
	switch {
	case hop.Reply.Code >= 500:
		he.decision = &Decision{Kind: Fail, explicit: true, Router: he.Name, Reply: hop.Reply}
		return nil, nil
	case hop.Reply.Code != 0:
		he.decision = &Decision{Kind: Defer, explicit: true, Router: he.Name, Reply: hop.Reply}
		return nil, nil
	case hop.Transport == "discard" && !he.hasTransport("discard"):
		he.decision = &Decision{Kind: Expand, Router: he.Name} // an empty expansion discards the mail
		return nil, nil
	}
	transportInfo, port, err := he.selectTransport(hop.Transport)
	if hop.URL && transportInfo.Hosts { // the error omits the text, because a URL may contain a password
		return nil, fmt.Errorf("the next hop %s://... is a URL; write it as in smtp:[mail.example]:587", hop.Transport)
	}
	if errors.Is(err, errUnknownTransport) && len(hop.Hosts) > 0 && !strings.Contains(text, "[") {
		if strings.Contains(hop.Transport, ".") {
			return nil, fmt.Errorf("next hop %q: %q before the colon is read as a transport; %s", text, hop.Transport, hostListAdvice)
		}
		return nil, fmt.Errorf("next hop %q: %w; if it is a host, %s", text, err, hostListAdvice)
	}
	if err != nil {
		return nil, fmt.Errorf("next hop %q: %w", text, err)
	}
	he.toRecipientDomain = he.toRecipientDomain || (hop.Transport != "" && transportInfo.Hosts && len(hop.Hosts) == 0)
	var found []endpoint
	for _, h := range hop.Hosts {
		if h.MayBeTransport && strings.EqualFold(h.Name, hop.Transport) {
			continue // the transport name is repeated before each host
		}
		if h.MayBeTransport && he.isTransportName(strings.ToLower(h.Name)) {
			return nil, fmt.Errorf("next hop %q: the transport %q must come before all hosts", text, h.Name)
		}
		if h.Port == 0 {
			h.Port = port
		}
		e, err := parseEndpoint(h.Name, h.Port)
		if err != nil {
			return nil, err
		}
		e.mx = h.MX && !transportInfo.LMTP
		e.template = host
		e.configured = false // part of the name may come from the message
		found = append(found, e)
	}
	return found, nil
}

// hasTransport reports whether the transport is configured.
func (he *hostEval) hasTransport(transport string) bool {
	_, ok := he.HostOptions.Templates.Transports[transport]
	return ok
}

// isTransportName reports whether name is a configured or well-known transport name.
func (he *hostEval) isTransportName(name string) bool {
	return he.hasTransport(name) || slices.Contains([]string{"smtp", "esmtp", "relay", "lmtp"}, name)
}

// selectTransport resolves a transport name from a template and returns its default port. "" means the router's
// transport. If that uses SMTP, it also stands in for undefined names such as "esmtp" and "relay". It records the
// choice in he.transport, and fails if an earlier host has chosen another.
func (he *hostEval) selectTransport(name string) (TransportInfo, uint16, error) {
	own, ok := he.HostOptions.Templates.Transports[he.Transport]
	if !ok {
		own.Hosts = true
	}
	if name == "" {
		return own, he.Port, nil
	}
	named := own
	port := he.Port
	if he.hasTransport(name) {
		named = he.HostOptions.Templates.Transports[name]
		port = named.defaultPort()
	} else {
		// Postfix's master.cf has services such as smtp-amavis that differ only in their settings.
		if name != "esmtp" && name != "relay" && (!strings.HasPrefix(name, "smtp") || name == "smtps") {
			return own, 0, fmt.Errorf(`%w %q; add it to the "transports" section or correct the table`, errUnknownTransport, name)
		}
		name = he.Transport
		if own.LMTP {
			name = "smtp"
			named = TransportInfo{Hosts: true}
			port = 25
		}
	}
	if he.transport != "" && he.transport != name {
		return own, 0, fmt.Errorf(`the hosts of a router must share one transport, but they use %q and %q; set "upstreams" to use several transports`, he.transport, name)
	}
	he.transport = name
	return named, port, nil
}
