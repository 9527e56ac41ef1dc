package resend

import (
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/summary"
)

// maxPlanBytes limits the events of a plan. A log entry holds 1 MiB, of which the content takes up to a quarter.
const maxPlanBytes = 512 << 10

// noOrigin is the origin of a new address, which only the policy actions for all recipients apply to.
const noOrigin = 1<<32 - 1

// Plan describes a copy.
type Plan struct {
	Envelope []mail.Recipient
	// PolicyActions are the policy actions of the original, without its holds.
	PolicyActions []event.PolicyAction
	// Expansions restrict aliases to some of their members. They follow the copy's Accepted event.
	Expansions []event.Event
	// Covered lists the recipients of the original that the copy goes to, or whose addresses it corrects.
	Covered []uint32
}

// Plans returns the copies that reach the selection: none if it is empty, and several if it does not fit in a log entry.
func (s *Selection) Plans() []Plan {
	if len(s.Recipients)+len(s.added) == 0 {
		return nil
	}
	plans := s.split(slices.Compact(slices.Sorted(slices.Values(s.Recipients))), s.added)
	for n := range s.family.Original.Recipients {
		if r := &s.family.Original.Recipients[n]; r.State.HasFailed() && s.corrected[keyOf(&r.Child)] {
			plans[0].Covered = append(plans[0].Covered, uint32(n))
		}
	}
	return plans
}

// split returns as many plans as the recipients need. The first has the added addresses.
func (s *Selection) split(selected []uint32, added []mail.Address) []Plan {
	p := s.plan(selected, added)
	events := slices.Concat(p.Expansions, []event.Event{
		&event.Resent{Recipients: p.Covered},
		&event.Accepted{Envelope: mail.Envelope{Recipients: p.Envelope}, PolicyActions: p.PolicyActions},
	})
	if len(selected) < 2 || len(event.Encode(event.Entry{Groups: []event.Group{{Events: events}}})) <= maxPlanBytes {
		return []Plan{p}
	}
	half := len(selected) / 2
	return append(s.split(selected[:half], added), s.split(selected[half:], nil)...)
}

// plan returns one copy. An alias whose members are all selected is routed again, so that a repair of it takes effect;
// see Excluded. Any other alias is expanded as before, but only to its selected members.
func (s *Selection) plan(selected []uint32, added []mail.Address) Plan {
	original := s.family.Original
	needed, whole := s.markAliases(selected)
	p := Plan{Covered: slices.Clone(selected)}
	var origins, copied []uint32 // copied maps the copy's recipients to the original's
	for _, address := range added {
		p.Envelope = append(p.Envelope, mail.Recipient{Address: address})
		origins = append(origins, noOrigin)
	}
	for n := range uint32(len(original.Recipients)) {
		if needed[n] && s.isInEnvelope(n) {
			p.Envelope = append(p.Envelope, original.Recipients[n].Recipient)
			origins = append(origins, original.Origin(n))
			copied = append(copied, n)
		}
	}
	for i := 0; i < len(copied); i++ {
		if whole[copied[i]] {
			continue
		}
		alias := &original.Recipients[copied[i]]
		e := &event.Expanded{Recipient: uint32(len(added) + i), Router: alias.Expansion.Router, Handling: alias.Expansion.Handling}
		for _, n := range alias.Children {
			if needed[n] && !s.isInEnvelope(n) {
				e.Children = append(e.Children, original.Recipients[n].Child)
				copied = append(copied, n)
			}
		}
		p.Expansions = append(p.Expansions, e)
	}
	p.PolicyActions = policyActions(original.Accepted, origins)
	return p
}

// markAliases returns, by recipient, whether a copy for the selected ones needs it, and whether it can be routed again
// as a whole. An address that is selected twice is needed once.
func (s *Selection) markAliases(selected []uint32) (needed, whole []bool) {
	recipients := s.family.Original.Recipients
	needed = make([]bool, len(recipients))
	whole = make([]bool, len(recipients))
	seen := map[key]bool{}
	for _, n := range selected {
		k := keyOf(&recipients[n].Child)
		needed[n] = !seen[k]
		whole[n] = !seen[k]
		seen[k] = true
	}
	isMember := func(n uint32) bool { return needed[n] && !s.isInEnvelope(n) }
	for n := len(recipients) - 1; n >= 0; n-- { // members follow their alias
		r := &recipients[n]
		if needed[n] || !slices.ContainsFunc(r.Children, isMember) {
			continue
		}
		needed[n] = true
		routable := r.State == summary.Expanded || (r.State == summary.Sandboxed && s.family.staysSandboxed(r))
		whole[n] = routable && !slices.ContainsFunc(r.Children, func(m uint32) bool { return !isMember(m) || !whole[m] })
	}
	return needed, whole
}

// isInEnvelope reports whether recipient n belongs in the envelope of a copy, rather than in an expansion.
func (s *Selection) isInEnvelope(n uint32) bool {
	source := s.family.Original.Recipients[n].Source
	return source == summary.FromEnvelope || source == summary.FromEdit || s.named[n]
}

// policyActions returns the policy actions of a for an envelope whose recipients have the given origins.
func policyActions(a *event.Accepted, origins []uint32) []event.PolicyAction {
	var list []event.PolicyAction
	for i := range a.PolicyActions {
		original := &a.PolicyActions[i]
		t := event.PolicyAction{Handling: original.Handling, Rule: original.Rule}
		for n, origin := range origins {
			if original.AppliesTo(origin) {
				t.Recipients = append(t.Recipients, uint32(n))
			}
		}
		if len(t.Recipients) == 0 || t.Handling.IsZero() {
			continue
		}
		if len(t.Recipients) == len(origins) {
			t.Recipients = nil
		}
		list = append(list, t)
	}
	return list
}
