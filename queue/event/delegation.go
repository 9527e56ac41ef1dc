package event

import "slices"

// Delegation names the node that makes an attempt in place of the shard's leader, and the failure on the leader that
// led to it. It is only shown in the history, and does not affect the state.
type Delegation struct {
	Helper, Reason string
}

// withoutDelegations returns g without the Delegation of its claims. It does not modify the events of g.
func withoutDelegations(g Group) Group {
	for i, ev := range g.Events {
		if e, ok := ev.(*Claimed); ok && e.Delegation != (Delegation{}) {
			g.Events = slices.Clone(g.Events)
			g.Events[i] = &Claimed{Number: e.Number, Recipients: e.Recipients, By: e.By}
		}
	}
	return g
}
