package query

import (
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// ResendOriginal is a message that may be resent.
type ResendOriginal struct {
	Accepted *event.Accepted
	// Recipients lists all recipients by index, including those from aliases and edits.
	Recipients []ResendRecipient
}

// recipientOutcome is what has become of a recipient. See search.Recipient.
type recipientOutcome struct {
	State                   string
	Tries                   int
	AfterDelivery, Expanded bool
}

// ResendRecipient is a recipient of a ResendOriginal.
type ResendRecipient struct {
	event.Child
	// Outcome has no state while the recipient is queued.
	Outcome recipientOutcome
	// Resent is set if an earlier copy went to this recipient.
	Resent bool

	// origin is the envelope recipient whose policy actions apply, or noOrigin.
	origin uint32
	// fromAlias is set for the members of an expansion. expansion and members are those of the recipient itself.
	fromAlias bool
	expansion *event.Expanded
	members   []uint32
	// alias is the recipient that expanded to this one, if fromAlias is set.
	alias uint32
}

// noOrigin is the origin of a new address, which only the policy actions for all recipients apply to.
const noOrigin = 1<<32 - 1

// HasFailed reports whether the recipient failed, expired or was bounced.
func (r *ResendRecipient) HasFailed() bool {
	return syntax.MatchesState(r.Outcome.State, syntax.Failed)
}

// IsBouncedByOperator reports whether an operator has bounced the recipient.
func (r *ResendRecipient) IsBouncedByOperator() bool {
	return r.Outcome.State == syntax.Bounced && !r.Outcome.AfterDelivery
}

// parseResendOriginal reads a history, which must start with an Accepted event.
func parseResendOriginal(history []state.Record, outcomes []recipientOutcome) *ResendOriginal {
	o := &ResendOriginal{Accepted: history[0].Event.(*event.Accepted)}
	for n, r := range o.Accepted.Envelope.Recipients {
		o.Recipients = append(o.Recipients, ResendRecipient{Child: event.Child{Recipient: r}, origin: uint32(n)})
	}
	var resent []uint32
	for _, record := range history {
		switch e := record.Event.(type) {
		case *event.Expanded:
			for _, child := range e.Children {
				alias := &o.Recipients[e.Recipient]
				alias.expansion = e
				alias.members = append(alias.members, uint32(len(o.Recipients)))
				o.Recipients = append(o.Recipients, ResendRecipient{Child: child, origin: alias.origin, fromAlias: true, alias: e.Recipient})
			}
		case *event.Edited:
			for _, added := range e.Add {
				r := ResendRecipient{Child: event.Child{Recipient: added.Recipient}, origin: noOrigin}
				if added.Replaces > 0 {
					r.origin = o.Recipients[added.Replaces-1].origin
				}
				o.Recipients = append(o.Recipients, r)
			}
		case *event.Resent:
			resent = append(resent, e.Recipients...)
		}
	}
	slices.Sort(resent)
	for n, outcome := range outcomes {
		o.Recipients[n].Outcome = outcome
		_, o.Recipients[n].Resent = slices.BinarySearch(resent, uint32(n))
	}
	return o
}

// HasAll reports whether every address in list is that of a recipient.
func (o *ResendOriginal) HasAll(list []mail.Recipient) bool {
	known := map[mail.Address]bool{}
	for n := range o.Recipients {
		known[o.Recipients[n].Address] = true
	}
	return !slices.ContainsFunc(list, func(r mail.Recipient) bool { return !known[r.Address] })
}

// WithAliases returns recipient n, followed by the aliases that led to it.
func (o *ResendOriginal) WithAliases(n uint32) []mail.Recipient {
	r := &o.Recipients[n]
	chain := []mail.Recipient{r.Recipient}
	for r.fromAlias {
		r = &o.Recipients[r.alias]
		chain = append(chain, r.Recipient)
	}
	return chain
}

// ResendPlan describes a copy.
type ResendPlan struct {
	Envelope []mail.Recipient
	// PolicyActions are the policy actions of the original, without its holds.
	PolicyActions []event.PolicyAction
	// Expansions restrict aliases to some of their members. They follow the copy's Accepted event.
	Expansions []event.Event
	// Covered lists the recipients of the original that the copy goes to.
	Covered []uint32
}

// PlanAddresses returns a copy for the given addresses or, if there are none, for the original envelope.
func (o *ResendOriginal) PlanAddresses(to []mail.Address) ResendPlan {
	if len(to) == 0 {
		for _, r := range o.Accepted.Envelope.Recipients {
			to = append(to, r.Address)
		}
	}
	known := map[mail.Address][]uint32{}
	for n := range o.Recipients {
		address := o.Recipients[n].Address
		known[address] = append(known[address], uint32(n))
	}
	var p ResendPlan
	var origins []uint32
	seen := map[mail.Address]bool{}
	for _, address := range to {
		if seen[address] {
			continue
		}
		seen[address] = true
		r := ResendRecipient{origin: noOrigin}
		r.Address = address
		if same := known[address]; len(same) > 0 {
			r = o.Recipients[same[0]]
			p.Covered = append(p.Covered, same...)
		}
		p.Envelope = append(p.Envelope, r.Recipient)
		origins = append(origins, r.origin)
	}
	for i := 0; i < len(p.Covered); i++ {
		p.Covered = append(p.Covered, o.Recipients[p.Covered[i]].members...)
	}
	slices.Sort(p.Covered)
	p.Covered = slices.Compact(p.Covered)
	p.PolicyActions = o.policyActions(origins)
	return p
}

// PlanRecipients returns a copy for some of the original's final recipients. An alias whose members are all
// selected is routed again. Any other alias is expanded as before, but only to its selected members, so that the
// others get no duplicate.
func (o *ResendOriginal) PlanRecipients(selected []uint32) ResendPlan {
	needed := make([]bool, len(o.Recipients))
	whole := make([]bool, len(o.Recipients))
	for _, n := range selected {
		needed[n] = true
		whole[n] = true
	}
	for n := len(o.Recipients) - 1; n >= 0; n-- { // members follow their alias
		if r := &o.Recipients[n]; len(r.members) > 0 && !needed[n] {
			needed[n] = slices.ContainsFunc(r.members, func(m uint32) bool { return needed[m] })
			whole[n] = r.Outcome.Expanded && !slices.ContainsFunc(r.members, func(m uint32) bool { return !whole[m] })
		}
	}
	p := ResendPlan{Covered: selected}
	var origins, copied []uint32 // copied maps the copy's recipients to the original's
	for n := range o.Recipients {
		if r := &o.Recipients[n]; needed[n] && !r.fromAlias {
			p.Envelope = append(p.Envelope, r.Recipient)
			origins = append(origins, r.origin)
			copied = append(copied, uint32(n))
		}
	}
	for i := 0; i < len(copied); i++ {
		if whole[copied[i]] {
			continue
		}
		alias := &o.Recipients[copied[i]]
		e := &event.Expanded{Recipient: uint32(i), Router: alias.expansion.Router, Handling: alias.expansion.Handling}
		for _, m := range alias.members {
			if needed[m] {
				e.Children = append(e.Children, o.Recipients[m].Child)
				copied = append(copied, m)
			}
		}
		p.Expansions = append(p.Expansions, e)
	}
	p.PolicyActions = o.policyActions(origins)
	return p
}

// policyActions returns the policy actions for an envelope whose recipients have the given origins.
func (o *ResendOriginal) policyActions(origins []uint32) []event.PolicyAction {
	var list []event.PolicyAction
	for i := range o.Accepted.PolicyActions {
		original := &o.Accepted.PolicyActions[i]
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
