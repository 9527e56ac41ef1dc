package intake

import (
	"fmt"
	"slices"
	"strconv"

	"quorumta/mail"
	"quorumta/queue/event"
)

// Size limits of a message's policy actions, in bytes. They are part of its event and of every response about
// it.
const (
	maxVarNameBytes = 64
	maxVarTextBytes = 4 << 10
	maxActionBytes  = 64 << 10
	// actionOverhead is the size of a policy action without its strings, and indexBytes that of one recipient.
	actionOverhead, indexBytes = 16, 2
)

// actionMerger merges identical policy actions, which rules produce separately for each recipient.
type actionMerger struct {
	list []event.PolicyAction
	// indexByAction maps an action to its newest entry. last holds 1 + the index of each recipient's newest
	// entry, and all the same for entries of all recipients.
	indexByAction        map[string]int
	lastIndexByRecipient []int
	lastIndexForAll      int
}

// compactActions merges the policy actions, drops empty ones and renumbers them for an envelope without the
// recipients in removed. It returns ErrPolicyActions if they are invalid or too large.
func compactActions(actions []event.PolicyAction, removed []uint32, recipients int) ([]event.PolicyAction, error) {
	b := actionMerger{indexByAction: map[string]int{}, lastIndexByRecipient: make([]int, recipients)}
	for i := range actions {
		t := actions[i]
		if t.Handling.IsZero() && !t.Hold {
			continue
		}
		if len(t.Recipients) > 0 {
			t.Recipients = renumber(t.Recipients, removed)
			if len(t.Recipients) == 0 {
				continue
			}
			if last := t.Recipients[len(t.Recipients)-1]; int(last) >= recipients {
				return nil, fmt.Errorf("%w: rule %s refers to recipient %d, but the message has only %d", ErrPolicyActions, t.Rule, last, recipients)
			}
		}
		b.add(t)
	}
	size := 0
	for i := range b.list {
		t := &b.list[i]
		slices.Sort(t.Recipients)
		if len(t.Recipients) == recipients {
			t.Recipients = nil
		}
		n, err := actionSize(t)
		if err != nil {
			return nil, err
		}
		size += n
	}
	if size > maxActionBytes {
		return nil, fmt.Errorf("%w: the policy actions for this message need %d bytes of storage, but the limit is %d", ErrPolicyActions, size, maxActionBytes)
	}
	return b.list, nil
}

// renumber returns the sorted, unique indexes as they are after removing those in removed.
func renumber(list, removed []uint32) []uint32 {
	list = slices.Compact(slices.Sorted(slices.Values(list)))
	kept := list[:0]
	for _, n := range list {
		if before, found := slices.BinarySearch(removed, n); !found {
			kept = append(kept, n-uint32(before))
		}
	}
	return kept
}

// add merges a policy action into an identical earlier one, unless that would change the order of a recipient's
// actions.
func (m *actionMerger) add(action event.PolicyAction) {
	key := strconv.Quote(action.Rule) + strconv.FormatBool(action.Hold) + action.Handling.Key()
	// The lastIndex fields hold 1 + an index, so a value above at means a later action.
	at, known := m.indexByAction[key]
	hasLaterAction := func(n uint32) bool { return m.lastIndexByRecipient[n] > at }
	if known && len(action.Recipients) > 0 && m.lastIndexForAll <= at && !slices.ContainsFunc(action.Recipients, hasLaterAction) {
		m.list[at].Recipients = append(m.list[at].Recipients, action.Recipients...)
	} else {
		at = len(m.list)
		m.list = append(m.list, action)
		m.indexByAction[key] = at
	}
	if len(action.Recipients) == 0 {
		m.lastIndexForAll = at + 1
	}
	for _, n := range action.Recipients {
		m.lastIndexByRecipient[n] = at + 1
	}
}

// actionSize returns a policy action's approximate stored size, or an error if a variable is too large.
func actionSize(t *event.PolicyAction) (int, error) {
	size := actionOverhead + len(t.Rule) + len(t.Handling.Data) + indexBytes*len(t.Recipients)
	for _, v := range t.Handling.Vars {
		text := len(mail.Untaint(v.Text)) // without taint markers
		switch {
		case len(v.Name) > maxVarNameBytes:
			return 0, fmt.Errorf("%w: rule %s uses a variable name that is too long (%d bytes); the limit is %d",
				ErrPolicyActions, t.Rule, len(v.Name), maxVarNameBytes)
		case text > maxVarTextBytes:
			return 0, fmt.Errorf("%w: rule %s sets %s to a string of %d bytes, but the limit is %d", ErrPolicyActions, t.Rule, v.Name, text, maxVarTextBytes)
		}
		size += len(v.Name) + len(v.Text)
	}
	for _, fields := range [][]string{t.Handling.Add, t.Handling.Remove} {
		for _, f := range fields {
			size += len(f)
		}
	}
	return size, nil
}

// normalize removes duplicate recipients from a submission and compacts its policy actions. It returns
// ErrPolicyActions if they cannot be stored.
func normalize(s Submission) (Submission, error) {
	var removed []uint32
	s.Envelope, removed = dedupRecipients(s.Envelope)
	if len(s.PolicyActions) == 0 {
		return s, nil
	}
	var err error
	s.PolicyActions, err = compactActions(s.PolicyActions, removed, len(s.Envelope.Recipients))
	return s, err
}
