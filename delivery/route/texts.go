package route

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/delivery/route/nexthop"
	"quorumta/internal/policy"
)

// Texts supports routers whose hosts contain expressions.
type Texts struct {
	// Hosts maps each entry of Router.Hosts and Find.Fallback that has expressions to its template.
	Hosts map[string]*policy.Template
	// Transports lists the transports that a template may name.
	Transports map[string]Carrier
}

// Carrier describes a transport for the purpose of routing.
type Carrier struct {
	// Hosts is set if the transport connects to the router's hosts, and LMTP if it speaks LMTP.
	Hosts, LMTP bool
}

// defaultPort returns 24 for LMTP and 25 for SMTP.
func (c Carrier) defaultPort() uint16 {
	if c.LMTP {
		return 24
	}
	return 25
}

// lookupTimeout is an upper limit for each query to an external table, which also has its own timeout.
const lookupTimeout = time.Minute

// hasTemplates reports whether any of the hosts contains expressions.
func (t *Texts) hasTemplates(groups ...[]string) bool {
	return slices.ContainsFunc(groups, func(group []string) bool {
		return slices.ContainsFunc(group, func(host string) bool { return t.Hosts[host] != nil })
	})
}

// hostEval evaluates a router's host templates for one recipient.
type hostEval struct {
	*router
	facts *policy.Facts
	// transport is the transport that the templates have named so far, or "".
	transport string
	// switched is set if that differs from the router's transport. Constant hosts are then skipped.
	switched bool
	// domain is set if the mail goes to the recipient's own domain.
	domain bool
	// ended is set if the templates decide the outcome themselves, for example with a rejection.
	ended *Decision
}

// evalHostTemplates returns the router with its host templates evaluated for one recipient. The result has
// constant hosts, uses MX or has a transport without hosts. It is nil if the Decision is final.
func (w *walk) evalHostTemplates(ctx context.Context, r *router, f *policy.Facts) (*router, Decision) {
	if !r.Find.Texts.hasTemplates(r.Hosts...) && !r.Find.Texts.hasTemplates(r.Find.Fallback) {
		return r, Decision{}
	}
	if f.Inquiry == nil {
		asking := *f
		asking.Inquiry = policy.NewInquiry(ctx, lookupTimeout, nil)
		f = &asking
	}
	made := *r
	s := hostEval{router: &made, facts: f}
	err := s.evalPrimary()
	if err == nil && s.ended == nil && s.Accept == "" {
		err = s.evalFallback()
	}
	switch {
	case errors.Is(err, nexthop.ErrForeign):
		return nil, failed(r.Name, 550, "5.1.2", "the next hop was built from the address and is not a valid host name")
	case err != nil:
		return nil, deferred(r.Name, "4.3.5", "router "+r.Name+": "+policy.Plain(err.Error()))
	case s.ended != nil:
		return nil, *s.ended
	}
	return &made, Decision{}
}

// evalPrimary evaluates the router's hosts and updates its hosts, kind and transport accordingly.
func (s *hostEval) evalPrimary() error {
	if s.MX {
		return nil
	}
	groups, err := s.evalGroups(s.Hosts)
	if err != nil || s.ended != nil {
		return err
	}
	if s.transport != "" && s.transport != s.Transport {
		s.Transport, s.switched = s.transport, true
		if groups, err = s.evalGroups(s.Hosts); err != nil {
			return err
		}
	}
	carrier, known := s.Find.Texts.Transports[s.Transport]
	switch {
	case known && !carrier.Hosts:
		s.Hosts, s.Accept = nil, s.Transport
	case s.domain:
		s.Hosts, s.MX = nil, true
	case len(groups) == 0:
		d := declined(s.Name, "its hosts setting yields no host for this address")
		s.ended = &d
	}
	s.groups, s.key = groups, siteKey(&s.Router, groups)
	return nil
}

// evalFallback evaluates the fallback hosts, which may not change the transport or the outcome.
func (s *hostEval) evalFallback() error {
	var list [][]string
	for _, host := range s.Find.Fallback {
		list = append(list, []string{host})
	}
	s.domain = false
	groups, err := s.evalGroups(list)
	if err == nil && (s.ended != nil || s.domain || s.transport != "" && s.transport != s.Transport) {
		err = errors.New(`the "fallback" expression must return host names, not a transport or an action`)
	}
	s.fallback, s.Find.Fallback = groups, nil
	for _, group := range groups {
		s.Find.Fallback = append(s.Find.Fallback, group[0].String())
	}
	return err
}

// evalGroups evaluates groups of hosts. If a template is alone in its group, its hosts are tried in the order
// given.
func (s *hostEval) evalGroups(groups [][]string) (all [][]endpoint, err error) {
	for _, group := range groups {
		var hosts []endpoint
		for _, host := range group {
			found, err := s.evalHost(host)
			if err != nil || s.ended != nil {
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

// evalHost evaluates one host entry into endpoints, or sets s.ended.
func (s *hostEval) evalHost(host string) ([]endpoint, error) {
	template := s.Find.Texts.Hosts[host]
	if template == nil && s.switched {
		return nil, nil
	}
	if template == nil {
		e, err := parseEndpoint(host, s.Port)
		return []endpoint{e}, err
	}
	text, err := template.Marked(s.facts)
	if err != nil {
		return nil, err
	}
	hop, err := nexthop.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("next hop %q: %w", text, err)
	}
	switch {
	case hop.Reply.Code >= 500:
		s.ended = &Decision{Kind: Fail, Router: s.Name, Reply: hop.Reply}
		return nil, nil
	case hop.Reply.Code != 0:
		s.ended = &Decision{Kind: Defer, Router: s.Name, Reply: hop.Reply}
		return nil, nil
	case hop.Transport == "discard" && !s.hasTransport("discard"):
		s.ended = &Decision{Kind: Expand, Router: s.Name} // an empty expansion discards the mail
		return nil, nil
	}
	carrier, port, err := s.selectTransport(hop.Transport)
	if err != nil {
		return nil, fmt.Errorf("next hop %q: %w", text, err)
	}
	s.domain = s.domain || hop.Transport != "" && carrier.Hosts && len(hop.Hosts) == 0
	var found []endpoint
	for _, h := range hop.Hosts {
		if h.Leads && strings.EqualFold(h.Name, hop.Transport) {
			continue // the transport name is repeated before each host
		}
		if h.Leads && s.isTransportName(strings.ToLower(h.Name)) {
			return nil, fmt.Errorf("next hop %q: the transport %q must come before all hosts", text, h.Name)
		}
		if h.Port == 0 {
			h.Port = port
		}
		e, err := parseEndpoint(h.Name, h.Port)
		if err != nil {
			return nil, err
		}
		e.mx, e.template = h.MX && !carrier.LMTP, host
		e.named = false // part of the name may come from the message
		found = append(found, e)
	}
	return found, nil
}

// hasTransport reports whether the transport is configured.
func (s *hostEval) hasTransport(transport string) bool {
	_, ok := s.Find.Texts.Transports[transport]
	return ok
}

// isTransportName reports whether name is a configured or well-known transport name.
func (s *hostEval) isTransportName(name string) bool {
	return s.hasTransport(name) || slices.Contains([]string{"smtp", "esmtp", "relay", "lmtp"}, name)
}

// selectTransport resolves a transport name from a template and returns its default port. "" means the
// router's transport. If that uses SMTP, it also stands in for undefined names such as "esmtp" and "relay".
func (s *hostEval) selectTransport(name string) (Carrier, uint16, error) {
	own, ok := s.Find.Texts.Transports[s.Transport]
	if !ok {
		own.Hosts = true
	}
	if name == "" {
		return own, s.Port, nil
	}
	named, port := own, s.Port
	if s.hasTransport(name) {
		named = s.Find.Texts.Transports[name]
		port = named.defaultPort()
	} else {
		// Postfix's master.cf has services such as smtp-amavis that differ only in their settings.
		if name != "esmtp" && name != "relay" && (!strings.HasPrefix(name, "smtp") || name == "smtps") {
			return own, 0, fmt.Errorf(`unknown transport %q; add it to the "transports" section or correct the table`, name)
		}
		if name = s.Transport; own.LMTP {
			name, named, port = "smtp", Carrier{Hosts: true}, 25
		}
	}
	if s.transport != "" && s.transport != name {
		return own, 0, fmt.Errorf(`the hosts of a router must share one transport, but they use %q and %q; set "upstreams" to use several transports`, s.transport, name)
	}
	s.transport = name
	return named, port, nil
}
