package policy

import (
	"net/netip"
	"testing"

	"quorumta/internal/memo"
)

// The conditional keeps the expression off the fast path.
const sharedCondition = `(client.ip in nets.own ? "a" : "b") + env.SUFFIX == "ax"`

func TestEnvsShareCheckedExpressionsButNotValues(t *testing.T) {
	facts := &Input{ClientIP: netip.MustParseAddr("192.0.2.1")}
	store := &memo.Store{}
	checked := map[*checkedExpression]bool{}
	for _, c := range []struct {
		network, suffix string
		want            bool
		forms           int
	}{
		{"192.0.2.0/24", "x", true, 1},
		{"198.51.100.0/24", "x", false, 1},
		{"192.0.2.0/24", "y", false, 2},
	} {
		e, err := New(Names{
			Memo: store, Nets: map[string][]netip.Prefix{"own": {netip.MustParsePrefix(c.network)}}, Environment: map[string]string{"SUFFIX": c.suffix},
		})
		if err != nil {
			t.Fatal(err)
		}
		condition, err := e.Condition(sharedCondition)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := condition.Eval(facts); got != c.want || err != nil {
			t.Errorf("with %s and %s, Eval() = %v, %v", c.network, c.suffix, got, err)
		}
		for _, x := range e.retained.byKey {
			checked[x] = true
		}
		if len(checked) != c.forms {
			t.Errorf("with %s and %s, the expression has been checked %d times, want %d", c.network, c.suffix, len(checked), c.forms)
		}
		if _, err := e.Condition(sharedCondition, "sender"); err == nil {
			t.Error("the expression is valid without the group client")
		}
	}
	e, _ := New(Names{Memo: store, Environment: map[string]string{"SUFFIX": "x"}})
	if _, err := e.Condition(sharedCondition); err == nil {
		t.Error("the expression is valid without its network")
	}
}
