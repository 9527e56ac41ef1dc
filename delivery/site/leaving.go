package site

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"quorumta/delivery/egress"
	"quorumta/delivery/route"
	"quorumta/delivery/warmup"
	"quorumta/internal/policy"
	"quorumta/internal/policy/providers"
	"quorumta/mail"
)

// Assign returns t with the egress settings for one recipient. If the source address is being warmed up, the
// recipient counts against its quota, at most once a day. An error means that the mail cannot be sent now.
func (s *Set) Assign(ctx context.Context, t route.Target, f *policy.Facts, id mail.MessageID) (route.Target, error) {
	return s.chooseEgress(t, f, id, func(share warmup.Share) bool { return s.o.WarmUp.Take(ctx, share, string(id)+f.Rcpt.Key()) })
}

// Leaving is like Assign but does not count against warm-up quotas. It is for callers that send no mail.
func (s *Set) Leaving(t route.Target, f *policy.Facts, id mail.MessageID) (route.Target, error) {
	return s.chooseEgress(t, f, id, func(share warmup.Share) bool { return s.o.WarmUp.HasRoom(share, string(id)+f.Rcpt.Key()) })
}

// chooseEgress implements Assign and Leaving. hasRoom decides whether an address being warmed up may take the
// recipient.
func (s *Set) chooseEgress(t route.Target, f *policy.Facts, id mail.MessageID, hasRoom func(warmup.Share) bool) (route.Target, error) {
	how, _ := s.transport(t)
	if how.Egress == nil {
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
	learnt := r.learnt(t.Key)
	choice := egress.Choice{Pool: learnt.Pool, Avoid: learnt.Avoid}
	if s.o.WarmUp != nil {
		choice.HasRoom = func(a *egress.Address) bool {
			return hasRoom(shareOf(a, r.known.ProviderOf(hostNames(t.Hosts)...).Name))
		}
	}
	way, err := how.Egress.Way(&to, id, choice)
	if err != nil {
		return t, fmt.Errorf("transport %s: %w", t.Transport, err)
	}
	t.Way, t.Key = way, t.Key+way.Key
	return t, nil
}

// shareOf returns the warm-up quota of a source address at a provider.
func shareOf(a *egress.Address, provider string) warmup.Share {
	return warmup.Share{Address: a.ID(), Provider: cmp.Or(provider, providers.Others), Plan: *a.WarmUp}
}

// Address returns the ID of the destination's source address, or "" if it does not come from a pool.
func (s *Site) Address() string {
	if a := s.poolAddress(); a != nil {
		return a.ID()
	}
	return ""
}

// poolAddress returns the destination's source address if it comes from a pool, or nil.
func (s *Site) poolAddress() *egress.Address {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target.Way == nil {
		return nil
	}
	return s.target.Way.Pooled
}

// CountReplies records how many recipients the destination accepted and how many it rejected because of our
// reputation. The counts decide whether an address being warmed up gets more mail.
func (s *Site) CountReplies(delivered, blamed int) {
	if a := s.poolAddress(); a != nil && a.WarmUp != nil && s.set.o.WarmUp != nil && delivered+blamed > 0 {
		s.set.o.WarmUp.Count(shareOf(a, s.Provider()), delivered, blamed)
	}
}
