package leader

import "quorumta/queue/event"

// isRetryOfScheduled reports whether the group is an operator's retry of a message whose release time
// has not come. Such a retry has no effect (PROTOCOL 59), so it is neither recorded nor counted.
func (l *Leader) isRetryOfScheduled(g event.Group) bool {
	if len(g.Events) != 1 || g.Events[0].Kind() != event.KindRetried {
		return false
	}
	if _, queued := l.Phase(g.ID, 0); !queued {
		return false
	}
	a, _, ok := l.Acceptance(g.ID)
	return ok && a.NotBefore().After(l.Now())
}
