package site

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"quorumta/delivery/egress"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/internal/netutil"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/providers"
)

// AssignEgress returns t with the egress settings for one recipient. If the source address is being warmed up, the
// recipient counts against its quota, at most once a day. An error means that the mail cannot be sent now.
func (s *Set) AssignEgress(ctx context.Context, t route.Target, f *policy.Input, id mail.MessageID) (route.Target, error) {
	return s.chooseEgress(t, f, id, func(share limit.WarmUpShare) bool { return s.o.WarmUp.Take(ctx, share, string(id)+f.Rcpt.Key()) })
}

// WithEgress returns t with the source address, proxy and credentials that a delivery would use. Unlike AssignEgress,
// it does not count against warm-up quotas, so it suits callers that send no mail.
func (s *Set) WithEgress(t route.Target, f *policy.Input, id mail.MessageID) (route.Target, error) {
	return s.chooseEgress(t, f, id, func(share limit.WarmUpShare) bool { return s.o.WarmUp.HasCapacity(share, string(id)+f.Rcpt.Key()) })
}

// chooseEgress implements AssignEgress and WithEgress. hasCapacity decides whether an address being warmed up may take the
// recipient.
func (s *Set) chooseEgress(t route.Target, f *policy.Input, id mail.MessageID, hasCapacity func(limit.WarmUpShare) bool) (route.Target, error) {
	settings, _ := s.transport(t)
	if settings.Egress == nil {
		return t, nil
	}
	to := *f
	if t.Data != "" {
		to.Data = t.Data
	}
	for _, h := range t.Hosts {
		if !slices.Contains(to.Hosts, h.Name) {
			to.Hosts = append(to.Hosts, h.Name)
		}
	}
	r := s.rules.Load()
	throttle := r.throttleRule(t.Key)
	choice := egress.Choice{Pool: throttle.Pool, Avoid: throttle.Avoid, Unlisted: t.Unlisted, MX: !t.Configured}
	for _, h := range t.Hosts {
		choice.Hosts = append(choice.Hosts, netutil.Host{Name: h.Name, Port: h.Port, Alias: h.Alias, Template: h.Template})
	}
	choice.IsPaused = func(egressKey string) bool { return s.addressPaused(AddressKey(t.Key + egressKey)) }
	if s.o.WarmUp != nil {
		choice.HasQuota = func(a *egress.Address) bool {
			return hasCapacity(shareOf(a, r.profiles.ProviderOf(hostNames(t.Hosts)...).Name))
		}
	}
	egressSettings, err := settings.Egress.Evaluate(&to, id, choice)
	if err != nil {
		return t, fmt.Errorf("transport %s: %w", t.Transport, err)
	}
	t.Egress = egressSettings
	t.Key += egressSettings.Key
	return t, nil
}

// AddressKey returns the part of a destination key that names the hosts and the pool address, in lowercase, or ""
// if the destination uses no pool. Destinations that differ only in login or TLS policy share it.
func AddressKey(key string) string {
	hosts, rest, ok := strings.Cut(key, egress.PoolKey)
	if !ok {
		return ""
	}
	address, _, _ := strings.Cut(rest, " ")
	return strings.ToLower(hosts + egress.PoolKey + address)
}

// addressPaused reports whether a destination with the given AddressKey is suspended or backing off.
func (s *Set) addressPaused(key string) bool {
	if x, ok := s.backoffs.Load(key); ok {
		if _, _, waits := x.(*Site).Backoff(); waits {
			return true
		}
	}
	return s.rules.Load().throttleRule(key).Suspended
}

// recordBackoffLocked lets addressPaused find the destination if its source address is being warmed up.
func (s *Site) recordBackoffLocked() {
	if cfg := s.target.Egress; cfg != nil && cfg.PoolAddress != nil && cfg.PoolAddress.WarmUp != nil {
		s.set.backoffs.Store(AddressKey(s.key), s)
	}
}

// HasFallback reports whether the source address is being warmed up and an established one can send instead.
func (s *Site) HasFallback() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.target.Egress != nil && s.target.Egress.HasFallback
}

// NeedsFallback reports whether the destination's mail should be routed again, because its source address is paused and
// has a fallback.
func (s *Site) NeedsFallback() bool { return s.HasFallback() && s.set.addressPaused(AddressKey(s.key)) }

// shareOf returns the warm-up quota of a source address at a provider.
func shareOf(a *egress.Address, provider string) limit.WarmUpShare {
	return limit.WarmUpShare{Address: a.ID(), Provider: cmp.Or(provider, providers.Others), Plan: *a.WarmUp}
}

// Address returns the ID of the destination's source address, or "" if it does not come from a pool.
func (s *Site) Address() string {
	if a := s.poolAddress(); a != nil {
		return a.ID()
	}
	return ""
}

// Source returns the egress.Config.Origin of the destination.
func (s *Site) Source() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.target.Egress.Origin()
}

// poolAddress returns the destination's source address if it comes from a pool, or nil.
func (s *Site) poolAddress() *egress.Address {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target.Egress == nil {
		return nil
	}
	return s.target.Egress.PoolAddress
}

// CountReplies records how many recipients the destination accepted and how many it rejected because of our
// reputation. The counts decide whether an address being warmed up gets more mail.
func (s *Site) CountReplies(delivered, rejected int) {
	if a := s.poolAddress(); a != nil && a.WarmUp != nil && s.set.o.WarmUp != nil && delivered+rejected > 0 {
		s.set.o.WarmUp.Count(shareOf(a, s.Provider()), delivered, rejected)
	}
}
