package site

import (
	"slices"
	"strings"
	"time"

	"quorumta/delivery/route"
	"quorumta/queue/event"
)

// Hosts returns the hosts of the target most recently routed to the destination.
func (s *Site) Hosts() []route.Host {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.target.Hosts
}

// HasConfiguredHosts reports whether the hosts were configured by the operator.
func (s *Site) HasConfiguredHosts() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.target.Configured
}

// usesLMTP reports whether the destination's hosts are LMTP servers.
func (s *Site) usesLMTP() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	settings, _ := s.set.transport(s.target)
	return settings.SMTP.LMTP
}

// IsLocalMailbox reports whether each node has a destination of its own: a transport without hosts, or an LMTP server at a
// loopback address.
func (s *Site) IsLocalMailbox() bool {
	hosts := s.Hosts()
	return len(hosts) == 0 || (s.usesLMTP() && !slices.ContainsFunc(hosts, func(h route.Host) bool { return !h.Addr.IsLoopback() }))
}

// MayFollowDot reports whether an error of this kind can be the destination's reply to a final dot.
func (s *Site) MayFollowDot(kind event.ErrorKind) bool {
	return kind == event.ErrorContent || (kind == event.ErrorRecipient && (len(s.Hosts()) == 0 || s.usesLMTP()))
}

// EndBackoffBy ends the backoff no later than at for all destinations that have one of the lowercase host names. It is
// called when a host is known to work again.
func (s *Set) EndBackoffBy(hosts map[string]bool, at time.Time) {
	for _, one := range s.Matching(hosts) {
		one.endBackoffBy(hosts, at)
	}
}

// endBackoffBy ends the backoff no later than at if the destination matches hosts.
func (s *Site) endBackoffBy(hosts map[string]bool, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.matchesLocked(hosts) {
		return
	}
	s.causes.EndPausesBy(at)
	if s.backoffUntil.After(at) {
		s.backoffUntil = at
	}
}

// matchesLocked reports whether hosts contains the destination's key or one of its host names.
func (s *Site) matchesLocked(hosts map[string]bool) bool {
	return hosts[strings.ToLower(s.key)] || slices.ContainsFunc(s.target.Hosts, func(h route.Host) bool { return hosts[strings.ToLower(h.Name)] })
}
