package event

import "slices"

// withoutAttemptDetails returns g without the fields of formatversion.AttemptDetails. It does not modify the events of g.
func withoutAttemptDetails(g Group) Group {
	for i, ev := range g.Events {
		if downgraded := eventWithoutAttemptDetails(ev); downgraded != ev {
			g.Events = slices.Clone(g.Events)
			g.Events[i] = downgraded
		}
	}
	return g
}

// eventWithoutAttemptDetails returns a copy of ev without the fields of formatversion.AttemptDetails, or ev if it uses none.
func eventWithoutAttemptDetails(ev Event) Event {
	switch e := ev.(type) {
	case *InDoubt:
		downgraded := *e
		downgraded.Cause = DoubtUnknown
		return &downgraded
	case *Deferred:
		downgraded := *e
		downgraded.Firm = false
		downgraded.Attempt.joinRemark()
		return &downgraded
	case *Failed:
		downgraded := *e
		downgraded.Attempt.joinRemark()
		return &downgraded
	case *Expired:
		downgraded := *e
		downgraded.Attempt.joinRemark()
		return &downgraded
	}
	return ev
}

// joinRemark moves the remark into the reply's text.
func (a *Attempt) joinRemark() {
	a.Reply = JoinRemark(a.Reply, a.Remark)
	a.Remark = ""
}
