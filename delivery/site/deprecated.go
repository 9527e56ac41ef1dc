package site

import (
	"context"
	"slices"
	"time"

	"quorumta/delivery/internal/failover"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/internal/policy"
	"quorumta/internal/policy/providers"
	"quorumta/internal/security/tlspolicy"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Match returns the provider profile row that matches a reply to RCPT, or the zero Row.
//
// Deprecated: Use [Site.Classify].
func (s *Site) Match(reply mail.Reply) providers.Row {
	c := s.Classify(event.ErrorRecipient, reply)
	if c.Rule == nil {
		return providers.Row{}
	}
	row := *c.Rule
	row.Action = c.Action
	return row
}

// Others reports whether the destination has another address for a message that the tried hosts deferred.
//
// Deprecated: Delivery chooses the next address itself.
func (s *Site) Others(tried []route.Host) bool { return len(s.addressesExcept(tried)) > 0 }

// Next is like Connect but skips the tried addresses. Its failure should not count against the destination.
//
// Deprecated: Delivery chooses the next address itself.
func (s *Site) Next(ctx context.Context, policy *tlspolicy.Policy, tried []route.Host) (transport.Conn, *Failure) {
	return s.Continue(ctx, policy, &failover.History{Urgent: true}, failover.Step{Do: failover.OtherAddress, Addresses: s.addressesExcept(tried)})
}

// addressesExcept returns the destination's addresses other than the tried ones.
func (s *Site) addressesExcept(tried []route.Host) []failover.Address {
	return slices.DeleteFunc(s.Addresses(), func(a failover.Address) bool {
		return slices.ContainsFunc(tried, func(h route.Host) bool { return addressOf(h) == a })
	})
}

// Lessons is the former name of ThrottlingSource.
//
// Deprecated: Use [ThrottlingSource].
type Lessons = ThrottlingSource

// Used is the former name of Usage.
//
// Deprecated: Use [Usage].
type Used = Usage

// Known is the former name of ProviderProfiles.
//
// Deprecated: Use [Set.ProviderProfiles].
func (s *Set) Known() *providers.Table { return s.ProviderProfiles() }

// Leaving is the former name of WithEgress.
//
// Deprecated: Use [Set.WithEgress].
func (s *Set) Leaving(t route.Target, f *policy.Facts, id mail.MessageID) (route.Target, error) {
	return s.WithEgress(t, f, id)
}

// Reach is the former name of SiteFrom.
//
// Deprecated: Use [Set.SiteFrom].
func (s *Set) Reach(t route.Target, origin Origin) *Site { return s.SiteFrom(t, origin) }

// SetKnown is the former name of SetProviderProfiles.
//
// Deprecated: Use [Set.SetProviderProfiles].
func (s *Set) SetKnown(table *providers.Table) { s.SetProviderProfiles(table) }

// SetLessons is the former name of SetThrottling.
//
// Deprecated: Use [Set.SetThrottling].
func (s *Set) SetLessons(throttles ThrottlingSource) { s.SetThrottling(throttles) }

// Await is the former name of AwaitRate.
//
// Deprecated: Use [Site.AwaitRate].
func (s *Site) Await(ctx context.Context, recipients int, timeout time.Duration) bool {
	return s.AwaitRate(ctx, recipients, timeout)
}

// Back is the former name of RecoveredAt.
//
// Deprecated: Use [Site.RecoveredAt].
func (s *Site) Back() time.Time { return s.RecoveredAt() }

// Begin is the former name of AcquireSlot.
//
// Deprecated: Use [Site.AcquireSlot].
func (s *Site) Begin() bool { return s.AcquireSlot() }

// End is the former name of ReleaseSlot.
//
// Deprecated: Use [Site.ReleaseSlot].
func (s *Site) End() { s.ReleaseSlot() }

// Fewer is the former name of LowerConnectionLimit.
//
// Deprecated: Use [Site.LowerConnectionLimit].
func (s *Site) Fewer(open int) { s.LowerConnectionLimit(open) }

// Heard is the former name of MatchPattern.
//
// Deprecated: Use [Site.MatchPattern].
func (s *Site) Heard(r mail.Reply) (pattern *limit.Pattern, rule string) {
	return s.MatchPattern(r)
}

// Idle is the former name of IdleTimeout.
//
// Deprecated: Use [Site.IdleTimeout].
func (s *Site) Idle(maximum time.Duration) time.Duration { return s.IdleTimeout(maximum) }

// Messages is the former name of MaxMessages.
//
// Deprecated: Use [Site.MaxMessages].
func (s *Site) Messages(maximum int) int { return s.MaxMessages(maximum) }

// Named is the former name of HasConfiguredHosts.
//
// Deprecated: Use [Site.HasConfiguredHosts].
func (s *Site) Named() bool { return s.HasConfiguredHosts() }

// Open is the former name of OpenConnections.
//
// Deprecated: Use [Site.OpenConnections].
func (s *Site) Open() int { return s.OpenConnections() }

// Recipients is the former name of MaxRecipients.
//
// Deprecated: Use [Site.MaxRecipients].
func (s *Site) Recipients(maximum int) int { return s.MaxRecipients(maximum) }

// Refused is the former name of RecordConnectionFailure.
//
// Deprecated: Use [Site.RecordConnectionFailure].
func (s *Site) Refused(f Failure) (suspended bool) { return s.RecordConnectionFailure(f) }

// Return is the former name of ReleaseRate.
//
// Deprecated: Use [Site.ReleaseRate].
func (s *Site) Return(recipients int) { s.ReleaseRate(recipients) }

// Sated is the former name of ClearDemand.
//
// Deprecated: Use [Site.ClearDemand].
func (s *Site) Sated() { s.ClearDemand() }

// Slow is the former name of RecordThrottling.
//
// Deprecated: Use [Site.RecordThrottling].
func (s *Site) Slow(f Failure) { s.RecordThrottling(f) }

// Suspended is the former name of Backoff.
//
// Deprecated: Use [Site.Backoff].
func (s *Site) Suspended() (until time.Time, cause Failure, ok bool) { return s.Backoff() }

// Take is the former name of ReserveRate.
//
// Deprecated: Use [Site.ReserveRate].
func (s *Site) Take(recipients int, timeout time.Duration) (wait time.Duration, ok bool) {
	return s.ReserveRate(recipients, timeout)
}

// Takes is the former name of VerifyRecipient.
//
// Deprecated: Use [Site.VerifyRecipient].
func (s *Site) Takes(ctx context.Context, to mail.Address) (mail.Reply, *Failure) {
	return s.VerifyRecipient(ctx, to)
}

// Wanted is the former name of ShortenBackoff.
//
// Deprecated: Use [Site.ShortenBackoff].
func (s *Site) Wanted(next time.Time) { s.ShortenBackoff(next) }

// Watch is the former name of CountAccepted.
//
// Deprecated: Use [Site.CountAccepted].
func (s *Site) Watch(period time.Duration) (periodEnded, constrained bool) {
	return s.CountAccepted(period)
}

// Worked is the former name of RecordSuccess.
//
// Deprecated: Use [Site.RecordSuccess].
func (s *Site) Worked() { s.RecordSuccess() }

// Yields is the former name of NeedsFallback.
//
// Deprecated: Use [Site.NeedsFallback].
func (s *Site) Yields() bool { return s.NeedsFallback() }

// PlaceOf is the former name of DestinationOf.
//
// Deprecated: Use [DestinationOf].
func PlaceOf(t route.Target, origin Origin) limit.Destination { return DestinationOf(t, origin) }

// Place is the former name of BaseKey.
//
// Deprecated: Use [Site.BaseKey].
func (s *Site) Place() string { return s.BaseKey() }

// GrowsTo is the former name of MaxGrowthFactor.
//
// Deprecated: Use [Site.MaxGrowthFactor].
func (s *Site) GrowsTo() int { return s.MaxGrowthFactor() }

// UsedUp is the former name of RateLimited.
//
// Deprecated: Use [RateLimited].
const UsedUp = RateLimited

// LastLogin returns when a host of t last accepted its credentials, or the zero time.
//
// Deprecated: Use [Set.Logins].
func (s *Set) LastLogin(t route.Target) (last time.Time) {
	for _, h := range t.Hosts {
		login := t.Way.LoginFor(h.Name, h.Port)
		if login == nil {
			continue
		}
		if at := s.o.Logins.LastAccepted(login.User, hostPort(h)); at.After(last) {
			last = at
		}
	}
	return last
}

// BreakerOpened returns a channel that signals when the record of a next hop has new failures, unless Watch has been
// called. It must have only one reader.
//
// Deprecated: Use [Set.Watch].
func (s *Set) BreakerOpened() <-chan struct{} { return s.breakerOpened }
