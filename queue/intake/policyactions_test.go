package intake

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
)

func sets(name, text string) mail.Handling {
	return mail.Handling{Vars: mail.Vars{{Name: name, Text: text}}}
}

// Identical per-recipient actions are merged as far as their order allows, and duplicate recipients are
// removed.
func TestTreatmentsAreCompacted(t *testing.T) {
	junk, in, add := sets("folder", "junk"), sets("folder", "in"), mail.Handling{Add: []string{"X: 1"}}
	one := func(rule string, h mail.Handling, to ...uint32) event.PolicyAction {
		return event.PolicyAction{Rule: rule, Handling: h, Recipients: to}
	}
	for name, test := range map[string]struct {
		actions []event.PolicyAction
		removed []uint32
		want    []event.PolicyAction
	}{
		"nothing":    {[]event.PolicyAction{one("r", mail.Handling{}, 0)}, nil, nil},
		"each alone": {[]event.PolicyAction{one("r", junk, 3), one("r", junk, 0), one("r", junk, 1)}, nil, []event.PolicyAction{one("r", junk, 0, 1, 3)}},
		"all in the end": {
			[]event.PolicyAction{one("r", junk, 0), one("r", junk, 1), one("r", junk, 2), one("r", junk, 3)}, nil, []event.PolicyAction{one("r", junk)},
		},
		"other rules": {[]event.PolicyAction{one("r", junk, 0), one("s", junk, 1)}, nil, []event.PolicyAction{one("r", junk, 0), one("s", junk, 1)}},
		"order counts": {
			[]event.PolicyAction{one("r", junk, 0), one("r", in, 1), one("r", junk, 1)}, nil,
			[]event.PolicyAction{one("r", junk, 0), one("r", in, 1), one("r", junk, 1)},
		},
		"all between": {
			[]event.PolicyAction{one("r", junk, 0), one("r", in), one("r", junk, 1)}, nil,
			[]event.PolicyAction{one("r", junk, 0), one("r", in), one("r", junk, 1)},
		},
		"twice": {[]event.PolicyAction{one("r", add, 0), one("r", add, 0)}, nil, []event.PolicyAction{one("r", add, 0), one("r", add, 0)}},
		"gone": {
			[]event.PolicyAction{one("r", junk, 1), one("s", in, 5, 0, 3), one("t", add, 4)}, []uint32{1, 4}, []event.PolicyAction{one("s", in, 0, 2, 3)},
		},
	} {
		got, err := compactActions(test.actions, test.removed, 4)
		if err != nil || !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: compactActions() = %+v, %v, want %+v", name, got, err, test.want)
		}
	}
}

// Actions that are too large for the log defer the message. Empty actions
// are always accepted.
func TestUnstorableTreatmentsAreRejected(t *testing.T) {
	long := strings.Repeat("x", maxVarTextBytes)
	var many []event.PolicyAction
	for i := range 16 {
		many = append(many, event.PolicyAction{Rule: "r", Handling: sets("v", long[i:])})
	}
	for wantText, test := range map[string]struct {
		actions []event.PolicyAction
	}{
		"": {[]event.PolicyAction{{Rule: "r"}}},
		"rule r uses a variable name that is too long (65 bytes)": {[]event.PolicyAction{{Rule: "r", Handling: sets(long[:65], "")}}},
		"rule r sets v to a string of 4097 bytes":                 {[]event.PolicyAction{{Rule: "r", Handling: sets("v", long+"x")}}},
		"the limit is 65536":                                      {many},
		"recipient 1, but":                                        {[]event.PolicyAction{{Hold: true, Recipients: []uint32{1}}}},
	} {
		s := &shards{verdict: applied}
		o := s.options(t)
		u := begin(t, o)
		write(t, u, 1)
		_, err := u.Commit(Submission{Envelope: mail.Envelope{Recipients: make([]mail.Recipient, 1)}, PolicyActions: test.actions})
		if wantText == "" && err != nil || wantText != "" && (!errors.Is(err, ErrPolicyActions) || !strings.Contains(err.Error(), wantText)) {
			t.Errorf("Commit() = %v, want ErrTreatments containing %q, or nil if that is empty", err, wantText)
		}
		if accepted := s.count(event.KindAccepted); (accepted == 1) != (wantText == "") {
			t.Errorf("case %q: %d Accepted events were proposed, want one only on success", wantText, accepted)
		}
	}
}
