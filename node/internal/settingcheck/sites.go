package settingcheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/config"
	"quorumta/internal/config/egress"
	"quorumta/internal/policy"
	"quorumta/internal/policy/providers"
	"quorumta/internal/system/hostpattern"
)

const (
	// otherDomain stands for the recipient domains that no condition names.
	otherDomain = "other.invalid"
	// maxSamples limits the number of domains with which a site rule is tried.
	maxSamples = 50
	// defaultConnectionMessages is the default of connection_max_messages.
	defaultConnectionMessages = 100
)

// checkSites checks the rules in "sites".
func (c *checker) checkSites() {
	hasSource := false
	mostMessages := defaultConnectionMessages
	for _, t := range c.Transports {
		if t.SMTP != nil {
			hasSource = hasSource || t.SMTP.Source+t.SMTP.Pool != ""
			mostMessages = max(mostMessages, t.SMTP.Messages)
		}
	}
	for i, s := range c.Sites {
		path := entryPath("sites", i)
		if s.Per == "address" && !hasSource && len(c.Pools) == 0 {
			c.warn(path+".per", `site rule %s limits nothing, because "per: address" needs a transport that sets "source" or "pool"; `+
				`set one, or write "per: site"`, s.Name)
		}
		if s.MessagesPerConnection > mostMessages {
			c.warn(path+".messages_per_connection", `a connection still ends after at most %d messages; also raise the transport's "connection_max_messages"`, mostMessages)
		}
		hasLimits := func(p providers.Provider) bool { return p.Connections+p.MessagesPerMinute+p.MessagesPerConnection > 0 }
		if k := slices.IndexFunc(c.KnownSites.Providers, hasLimits); k >= 0 && s.Per != "address" && c.parse(s.If).isAlwaysTrue() {
			c.warn(entryPath("known_sites.providers", k), `the limits of provider %s have no effect, because site rule %s replaces them for every destination; `+
				`give that rule an "if" that leaves out the provider's hosts`, c.KnownSites.Providers[k].Name, s.Name)
		}
		c.checkSharedDestination(path, &s)
	}
}

// sample stands for the mail to a class of recipient domains.
type sample struct {
	domain string
	// member, if not nil, is a test that cannot be evaluated, and is true for this mail.
	member *expression
}

// checkSharedDestination warns if a site rule selects only part of the mail of a destination. Its condition is
// evaluated for the first message, and the result holds for all.
func (c *checker) checkSharedDestination(path string, s *config.Site) {
	condition := c.parse(s.If)
	if !condition.uses("router") && !condition.uses("rcpt") {
		return
	}
	selected, others := map[string]hop{}, map[string]hop{}
	for _, mail := range c.listSamples(condition) {
		for _, h := range c.routeSample(mail, condition) {
			destination := c.destinationKey(h, mail)
			if destination == "" {
				continue
			}
			switch condition.eval(func(e *expression) truth { return c.evalSiteTest(e, mail, h) }) {
			case always:
				selected[destination] = h
			case never:
				others[destination] = h
			}
			inside, isSelected := selected[destination]
			outside, hasOthers := others[destination]
			if isSelected && hasOthers {
				c.warnSharedDestination(path, s, inside, outside)
				return
			}
		}
	}
}

// warnSharedDestination adds the finding that a site rule matches mail of the hop inside, but not all mail of outside.
func (c *checker) warnSharedDestination(path string, s *config.Site, inside, outside hop) {
	sharing := "other mail of router " + outside.router.Name
	remedy := "give this mail its own router, and that router"
	if inside.router != outside.router {
		sharing = "the mail of router " + outside.router.Name
		remedy = "give router " + inside.router.Name
	}
	c.warn(path+".if", "site rule %s limits a whole destination, which this mail shares with %s, so the first message after a reload "+
		"decides whether all of it or none is limited; %s a copy of transport %s under another name", s.Name, sharing, remedy, inside.transport)
}

// listSamples returns classes of mail for which a site rule's condition may differ.
func (c *checker) listSamples(condition *expression) []sample {
	samples := []sample{{domain: otherDomain}}
	tests := condition.tests()
	for _, r := range c.Routers {
		tests = append(tests, c.parse(r.If).tests()...)
	}
	for _, e := range tests {
		if !e.uses("rcpt") {
			continue
		}
		if c.isOpaque(e) {
			samples = append(samples, sample{otherDomain, e})
			continue
		}
		names := e.literals
		for _, name := range e.variables {
			if list, ok := strings.CutPrefix(name, "lists."); ok {
				entries := c.Lists[list].List
				names = slices.Concat(names, entries[:min(len(entries), maxSamples/10)])
			}
		}
		for _, name := range names {
			name = strings.TrimPrefix(strings.ToLower(name), "*")
			if strings.HasPrefix(name, ".") {
				name = "sub" + name
			}
			if isASCII(name) {
				samples = append(samples, sample{domain: name})
			}
		}
	}
	return samples[:min(len(samples), maxSamples)]
}

// isOpaque reports whether the domains for which a test of the recipient is true cannot be read from the configuration.
func (c *checker) isOpaque(e *expression) bool {
	return e.isPattern() || c.evalTest(e, &policy.SiteFacts{Domain: otherDomain}, "rcpt.domain") == unknown
}

// evalRecipientTest returns the result of a test of the recipient for a sample.
func (c *checker) evalRecipientTest(e *expression, mail sample) truth {
	if mail.member != nil && mail.member.text == e.text {
		return always
	}
	result := c.evalTest(e, &policy.SiteFacts{Domain: mail.domain}, "rcpt.domain")
	if result == unknown && mail == (sample{domain: otherDomain}) && !strings.Contains(e.text, "!=") {
		return never // some domain is in no table
	}
	return result
}

// evalSiteTest returns the result of a test in a site rule for a sample that is routed to h.
func (c *checker) evalSiteTest(e *expression, mail sample, h hop) truth {
	if e.uses("rcpt") {
		return c.evalRecipientTest(e, mail)
	}
	facts := &policy.SiteFacts{Router: h.router.Name}
	if h.router.MX != nil || !every(h.hosts, isKnownHost) {
		return c.evalTest(e, facts, "router")
	}
	for _, host := range h.hosts {
		facts.Hosts = append(facts.Hosts, hostpattern.Parse(host).Name)
	}
	return c.evalTest(e, facts, "router", "site.hosts")
}

// routeSample returns the hops that are known to get some of the mail of a sample. condition is that of a site rule.
func (c *checker) routeSample(mail sample, condition *expression) (hops []hop) {
	// A table may send the mail elsewhere. That matters only if the site rule selects it by its domain.
	mayBeListed := mail != sample{domain: otherDomain} && condition.uses("rcpt")
	for i := range c.Routers {
		r := &c.Routers[i]
		if !delivers(r) {
			continue
		}
		result := c.parse(r.If).eval(func(e *expression) truth {
			if !e.uses("rcpt") {
				return sometimes
			}
			return c.evalRecipientTest(e, mail)
		})
		own := slices.DeleteFunc(slices.Clone(c.hops), func(h hop) bool { return h.router != r })
		// The router may be meant for this mail, and describe it in another way.
		mayOverlap := mail.member != nil && c.parse(r.If).uses("rcpt") && (r.Transport != "" || mail.member.isPattern())
		if result == never && mayOverlap {
			result = unknown
		}
		switch {
		case result == never:
		case result == unknown || slices.ContainsFunc(own, hop.isComputed):
			if mayBeListed {
				return hops
			}
		case result == always && c.endsRouting(r):
			return append(hops, own...)
		default:
			hops = append(hops, own...)
		}
	}
	return hops
}

// destinationKey returns a string that is equal for mail that is known to share a destination, or "".
func (c *checker) destinationKey(h hop, mail sample) string {
	s := cmp.Or(c.findSMTP(h.transport), &egress.SMTP{})
	dependsOnMail := slices.ContainsFunc(s.Auth, func(l egress.Login) bool { return l.If != "" || config.HasExpression(l.User+l.Password) })
	for _, source := range []string{s.Helo, s.Source, s.Pool} {
		e := c.parse(source)
		dependsOnMail = dependsOnMail || slices.ContainsFunc([]string{"client", "sender", "rcpt", "message", "vars"}, e.uses)
	}
	if dependsOnMail || (h.router.MX != nil && mail.member != nil) {
		return ""
	}
	parts := []any{h.transport, h.tls, h.router.UsesDANE(), h.router.UsesMTASTS()}
	if h.router.MX != nil {
		parts = append(parts, mail.domain)
	}
	for _, host := range h.hosts {
		parts = append(parts, parseHost(host))
	}
	return fmt.Sprintln(parts...)
}
