package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/netutil"
	"quorumta/internal/textutil"
	"quorumta/policy"
	"quorumta/policy/providers"
)

const (
	// otherDomain stands for the recipient domains that no condition names.
	otherDomain = "other.invalid"
	// maxDomainSamples limits the number of domains with which a site rule is tried.
	maxDomainSamples = 50
	// defaultConnectionMessages is the default of connection_max_messages.
	defaultConnectionMessages = 100
)

// checkSites checks the rules in "sites".
func (c *settingChecker) checkSites() {
	hasSource := false
	maxMessages := defaultConnectionMessages
	for _, t := range c.Transports {
		if t.SMTP != nil {
			hasSource = hasSource || t.SMTP.Source+t.SMTP.Pool != ""
			maxMessages = max(maxMessages, t.SMTP.MaxMessages)
		}
	}
	for i, s := range c.Sites {
		path := entryPath("sites", i)
		if s.Per == "address" && !hasSource && len(c.Pools) == 0 {
			c.addWarning(path+".per", `site rule %s limits nothing, because "per: address" needs a transport that sets "source" or "pool"; `+
				`set one, or write "per: site"`, s.Name)
		}
		if s.MessagesPerConnection > maxMessages {
			c.addWarning(path+".messages_per_connection", `a connection still ends after at most %d messages; also raise the transport's "connection_max_messages"`, maxMessages)
		}
		hasLimits := func(p providers.Provider) bool { return p.Connections+p.MessagesPerMinute+p.MessagesPerConnection > 0 }
		if k := slices.IndexFunc(c.KnownSites.Providers, hasLimits); k >= 0 && s.Per != "address" && c.analyze(s.If).IsTrue() {
			c.addWarning(entryPath("known_sites.providers", k), `the limits of provider %s have no effect, because site rule %s replaces them for every destination; `+
				`give that rule an "if" that leaves out the provider's hosts`, c.KnownSites.Providers[k].Name, s.Name)
		}
		c.checkSharedDestination(path, &s)
	}
}

// domainSample stands for the mail to a class of recipient domains.
type domainSample struct {
	domain string
	// member, if not nil, is a test that cannot be evaluated, and is true for this mail.
	member *policy.Analysis
}

// checkSharedDestination warns if a site rule selects only part of the mail of a destination. Its condition is
// evaluated for the first message, and the result holds for all.
func (c *settingChecker) checkSharedDestination(path string, s *value.Site) {
	condition := c.analyze(s.If)
	if !condition.Uses("router") && !condition.Uses("rcpt") {
		return
	}
	selected := map[string]routerHop{}
	others := map[string]routerHop{}
	for _, mail := range c.listSamples(condition) {
		for _, h := range c.routeSample(mail, condition) {
			destination := c.destinationKey(h, mail)
			if destination == "" {
				continue
			}
			switch condition.Eval(func(e *policy.Analysis) policy.Truth { return c.evalSiteTest(e, mail, h) }) {
			case policy.Always:
				selected[destination] = h
			case policy.Never:
				others[destination] = h
			}
			matchedHop, isSelected := selected[destination]
			unmatchedHop, hasOthers := others[destination]
			if isSelected && hasOthers {
				c.warnSharedDestination(path, s, matchedHop, unmatchedHop)
				return
			}
		}
	}
}

// warnSharedDestination adds the finding that a site rule matches mail of matchedHop, but not all mail of unmatchedHop,
// which has the same destination.
func (c *settingChecker) warnSharedDestination(path string, s *value.Site, matchedHop, unmatchedHop routerHop) {
	sharing := "other mail of router " + unmatchedHop.router.Name
	remedy := "give this mail its own router, and that router"
	if matchedHop.router != unmatchedHop.router {
		sharing = "the mail of router " + unmatchedHop.router.Name
		remedy = "give router " + matchedHop.router.Name
	}
	c.addWarning(path+".if", "site rule %s limits a whole destination, which this mail shares with %s, so the first message after a reload "+
		"decides whether all of it or none is limited; %s a copy of transport %s under another name", s.Name, sharing, remedy, matchedHop.transport)
}

// listSamples returns classes of mail for which a site rule's condition may differ.
func (c *settingChecker) listSamples(condition *policy.Analysis) []domainSample {
	samples := []domainSample{{domain: otherDomain}}
	tests := condition.Tests()
	for _, r := range c.Routers {
		tests = append(tests, c.analyze(r.If).Tests()...)
	}
	for _, e := range tests {
		if !e.Uses("rcpt") {
			continue
		}
		if c.isOpaque(e) {
			samples = append(samples, domainSample{otherDomain, e})
			continue
		}
		names := e.Literals
		for _, name := range e.Variables {
			if list, ok := strings.CutPrefix(name, "lists."); ok {
				entries := c.Lists[list].List
				names = slices.Concat(names, entries[:min(len(entries), maxDomainSamples/10)])
			}
		}
		for _, name := range names {
			name = strings.TrimPrefix(strings.ToLower(name), "*")
			if strings.HasPrefix(name, ".") {
				name = "sub" + name
			}
			if textutil.IsASCII(name) {
				samples = append(samples, domainSample{domain: name})
			}
		}
	}
	return samples[:min(len(samples), maxDomainSamples)]
}

// isOpaque reports whether the domains for which a test of the recipient is true cannot be read from the configuration.
func (c *settingChecker) isOpaque(e *policy.Analysis) bool {
	return len(e.Patterns) > 0 || e.EvalSite(&policy.SiteInput{Domain: otherDomain}, "rcpt.domain") == policy.Unknown
}

// evalRecipientTest returns the result of a test of the recipient for a sample.
func (c *settingChecker) evalRecipientTest(e *policy.Analysis, mail domainSample) policy.Truth {
	if mail.member != nil && mail.member.Text == e.Text {
		return policy.Always
	}
	result := e.EvalSite(&policy.SiteInput{Domain: mail.domain}, "rcpt.domain")
	if result == policy.Unknown && mail == (domainSample{domain: otherDomain}) {
		return policy.Never // some domain is in no table
	}
	return result
}

// evalSiteTest returns the result of a test in a site rule for a sample that is routed to h.
func (c *settingChecker) evalSiteTest(e *policy.Analysis, mail domainSample, h routerHop) policy.Truth {
	if e.Uses("rcpt") {
		return c.evalRecipientTest(e, mail)
	}
	input := &policy.SiteInput{Router: h.router.Name}
	if h.router.MX != nil || !allSatisfy(h.hosts, isKnownHost) {
		return e.EvalSite(input, "router")
	}
	for _, host := range h.hosts {
		input.Hosts = append(input.Hosts, netutil.ParseHost(host).Name)
	}
	return e.EvalSite(input, "router", "site.hosts")
}

// routeSample returns the hops that are known to get some of the mail of a sample. condition is that of a site rule.
func (c *settingChecker) routeSample(mail domainSample, condition *policy.Analysis) (hops []routerHop) {
	// A table may send the mail elsewhere. That matters only if the site rule selects it by its domain.
	mayBeListed := mail != domainSample{domain: otherDomain} && condition.Uses("rcpt")
	for i := range c.Routers {
		r := &c.Routers[i]
		if !deliversMail(r) {
			continue
		}
		result := c.analyze(r.If).Eval(func(e *policy.Analysis) policy.Truth {
			if !e.Uses("rcpt") {
				return policy.Sometimes
			}
			return c.evalRecipientTest(e, mail)
		})
		routerHops := slices.DeleteFunc(slices.Clone(c.hops), func(h routerHop) bool { return h.router != r })
		// The router may be meant for this mail, and describe it in another way.
		mayOverlap := mail.member != nil && c.analyze(r.If).Uses("rcpt") && (r.Transport != "" || len(mail.member.Patterns) > 0)
		if result == policy.Never && mayOverlap {
			result = policy.Unknown
		}
		switch {
		case result == policy.Never:
		case result == policy.Unknown || slices.ContainsFunc(routerHops, routerHop.isComputed):
			if mayBeListed {
				return hops
			}
		case result == policy.Always && c.endsRouting(r):
			return append(hops, routerHops...)
		default:
			hops = append(hops, routerHops...)
		}
	}
	return hops
}

// destinationKey returns a string that is equal for mail that is known to share a destination, or "".
func (c *settingChecker) destinationKey(h routerHop, mail domainSample) string {
	s := cmp.Or(c.findSMTP(h.transport), &config.SMTPTransport{})
	dependsOnMail := slices.ContainsFunc(s.Auth, func(l config.RelayLogin) bool { return l.If != "" || config.HasExpression(l.User+l.Password) })
	for _, source := range []string{s.Helo, s.Source, s.Pool} {
		dependsOnMail = dependsOnMail || c.analyze(source).Uses("client", "sender", "rcpt", "message", "vars")
	}
	if dependsOnMail || (h.router.MX != nil && mail.member != nil) {
		return ""
	}
	parts := []any{h.transport, h.tls, h.router.DANEMode(), h.router.UsesMTASTS()}
	if h.router.MX != nil {
		parts = append(parts, mail.domain)
	}
	for _, host := range h.hosts {
		parts = append(parts, parseHost(host))
	}
	return fmt.Sprintln(parts...)
}
