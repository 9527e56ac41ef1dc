package presenter

import (
	"cmp"
	"slices"

	"quorumta/admin/api"
	"quorumta/queue/summary"
)

// recipientState is one recipient's state, as the node has summarized it.
type recipientState struct{ *api.RecipientState }

// isUndelivered reports whether the recipient has completed without getting the message, and should have got it.
func (f *recipientState) isUndelivered() bool {
	return f.State.HasFailed() || f.State == summary.Removed
}

// isStopped reports whether an operator has removed or bounced the recipient.
func (f *recipientState) isStopped() bool {
	return (f.State == summary.Removed || f.State == summary.Bounced) && !f.AfterDelivery
}

// isRefused reports whether a server has refused the mail, at once, in the end or in a later bounce.
func (f *recipientState) isRefused() bool { return f.State.HasFailed() && !f.isStopped() }

// isReached reports whether the recipient has got mail that was meant for it.
func (f *recipientState) isReached() bool { return f.State == summary.Delivered && !f.Caught }

// isWithheld reports whether the configuration has kept the mail from the recipient.
func (f *recipientState) isWithheld() bool { return f.State.IsWithheld() }

// displayState returns the state to show for the recipient.
func (f *recipientState) displayState() State {
	switch {
	case f.ReplacedBy != "":
		return stateReplaced
	case f.AfterDelivery:
		return stateBouncedLater
	}
	return displayOf(f.State).state
}

// recipientStates holds the states of a message's recipients, in order of appearance.
type recipientStates struct {
	all       []*recipientState
	byAddress map[string]*recipientState
}

// recipientStatesOf indexes the recipients of a message.
func recipientStatesOf(show *api.ShowResponse) *recipientStates {
	f := &recipientStates{byAddress: map[string]*recipientState{}}
	for i := range show.Recipients {
		r := &recipientState{&show.Recipients[i]}
		f.all = append(f.all, r)
		f.byAddress[r.Address] = cmp.Or(f.byAddress[r.Address], r)
	}
	return f
}

// where returns the recipients that match.
func (f *recipientStates) where(matches func(*recipientState) bool) []*recipientState {
	return slices.DeleteFunc(slices.Clone(f.all), func(r *recipientState) bool { return !matches(r) })
}

// inState returns the recipients that are in any of the given states.
func (f *recipientStates) inState(states ...summary.State) []*recipientState {
	return f.where(func(r *recipientState) bool { return slices.Contains(states, r.State) })
}

// reached returns the recipients that have got mail that was meant for them.
func (f *recipientStates) reached() []*recipientState { return f.where((*recipientState).isReached) }

// worstFirst returns all recipients: undeliverable ones first, then queued ones, then withheld ones, then the rest.
func (f *recipientStates) worstFirst() []*recipientState {
	rank := func(r *recipientState) int {
		return slices.Index([]bool{r.isUndelivered(), r.State.IsQueued(), r.isWithheld(), true}, true)
	}
	return slices.SortedStableFunc(slices.Values(f.all), func(a, b *recipientState) int { return cmp.Compare(rank(a), rank(b)) })
}
