package rules

import (
	"quorumta/policy"
	"quorumta/queue/event"
)

// RecipientActions collects the per-recipient policy actions of a transaction, to be stored with the message.
type RecipientActions struct {
	List []event.PolicyAction
	// indexes maps a rule and its actions to an index in List, since most recipients share the same actions.
	indexes map[string]int
}

// Add records the actions in o for recipient n.
func (t *RecipientActions) Add(n uint32, o *Outcome) {
	for _, effects := range o.Effects {
		if !effects.Handling.IsZero() {
			t.addAction(n, event.PolicyAction{Rule: effects.Rule, Handling: effects.Handling})
		}
	}
	if o.Verdict == policy.Hold {
		t.addAction(n, event.PolicyAction{Rule: o.Rule, Hold: true})
	}
}

// addAction applies x to recipient n, reusing an identical entry of List if there is one.
func (t *RecipientActions) addAction(n uint32, x event.PolicyAction) {
	key := x.Rule + "\x00" + x.Handling.Key()
	if x.Hold {
		key += "\x00"
	}
	if at, ok := t.indexes[key]; ok {
		t.List[at].Recipients = append(t.List[at].Recipients, n)
		return
	}
	if t.indexes == nil {
		t.indexes = map[string]int{}
	}
	t.indexes[key] = len(t.List)
	x.Recipients = []uint32{n}
	t.List = append(t.List, x)
}
