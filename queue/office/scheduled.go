package office

import "quorumta/queue/event"

// retriesScheduled reports whether the group is an operator's retry of a message whose release time
// has not come. Such a retry has no effect (PROTOCOL 59), so it is neither recorded nor counted.
func (l *Leader) retriesScheduled(g event.Group) bool {
	if len(g.Events) != 1 || g.Events[0].Kind() != event.KindRetried {
		return false
	}
	m, ok := l.Message(g.ID)
	return ok && m.Accepted.NotBefore().After(l.Now())
}
