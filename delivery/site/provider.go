package site

import (
	"cmp"
	"sync/atomic"
	"time"

	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
)

// replyMatcher classifies the replies of one destination using the provider profiles.
type replyMatcher struct {
	table    *providers.Table
	provider providers.Provider
	// configured is set if the operator configured the hosts, and scaled if the provider's limits apply.
	configured, scaled bool
	// login is the user name for SMTP AUTH, or "".
	login string
	// last caches the latest match, because the recipients of a message often get the same reply.
	last atomic.Pointer[cachedMatch]
}

type cachedMatch struct {
	kind  event.ErrorKind
	reply mail.Reply
	class providers.Class
}

// ProviderRule returns a provider's limits for a target, multiplied by scale (0 means 1), or nil if there are
// none. Hosts configured by the operator have none: they are our own, or we are their customer.
func ProviderRule(p providers.Provider, t route.Target, scale float64) *limit.Rule {
	if p.Off || t.Configured || p.Connections+p.MessagesPerMinute+p.MessagesPerConnection == 0 {
		return nil
	}
	scale = min(cmp.Or(scale, 1), float64(max(1, p.GrowsTo)))
	scaled := func(n int) int { return max(min(n, 1), int(float64(n)*scale)) }
	rule := &limit.Rule{Name: "known:" + p.Name, Connections: scaled(p.Connections), MessagesPerMinute: scaled(p.MessagesPerMinute)}
	if t.Egress == nil || t.Egress.Limits.Messages == 0 { // otherwise the transport's limit applies
		rule.MessagesPerConnection = p.MessagesPerConnection
	}
	return rule
}

// providerKey returns the limiter key for a provider's limits at a destination. They apply per source address,
// because that is how providers count.
func providerKey(site string) string { return "known/" + site }

// Provider returns the name of the provider that operates all of the destination's hosts, or "".
func (s *Site) Provider() string { return s.matcher.Load().provider.Name }

// Classify returns the classification of a reply that caused an error of the given kind.
func (s *Site) Classify(kind event.ErrorKind, reply mail.Reply) providers.Class {
	matcher := s.matcher.Load()
	if last := matcher.last.Load(); last != nil && last.kind == kind && last.reply == reply {
		return last.class
	}
	c := matcher.table.Classify(providers.Source{Provider: matcher.provider.Name, Relay: matcher.configured, Login: matcher.login, Stage: StageOf(kind)}, reply)
	if c.Action == providers.Pause && matcher.configured && c.Rule.Provider != "" {
		c.Action = providers.Slow // never pause a configured host, since all mail may depend on it
	}
	matcher.last.Store(&cachedMatch{kind, reply, c})
	return c
}

// StageOf returns the stage of the session at which an error of the given kind occurs.
func StageOf(kind event.ErrorKind) providers.Stage {
	switch kind {
	case event.ErrorSender:
		return providers.AtMail
	case event.ErrorRecipient:
		return providers.AtRcpt
	case event.ErrorContent:
		return providers.AtData
	}
	return providers.AtSession
}

// MaxGrowthFactor returns the maximum factor by which the provider's limits may grow, or 0 if they do not apply.
func (s *Site) MaxGrowthFactor() int {
	if r := s.matcher.Load(); r.scaled {
		return max(1, r.provider.GrowsTo)
	}
	return 0
}

// CountAccepted counts an accepted message. Once per period it returns periodEnded, and constrained if the limits constrained
// delivery: mail waited for them and this node used at least a tenth of the rate. The second condition is
// needed because even a few messages wait for the node to obtain its share.
func (s *Site) CountAccepted(period time.Duration) (periodEnded, constrained bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.set.o.Now()
	s.periodAccepted++
	if now.Sub(s.periodStart) < period {
		return false, false
	}
	periodEnded = now.Sub(s.periodStart) < 2*period // start a new period after an idle gap
	if l := s.limiters.Load(); s.limited.Swap(false) && l != nil {
		constrained = float64(10*s.periodAccepted) >= float64((*l)[0].grant.Load().rule.MessagesPerMinute)*period.Minutes()
	}
	s.periodStart = now
	s.periodAccepted = 0
	return periodEnded, constrained
}
