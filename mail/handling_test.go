package mail

import (
	"reflect"
	"testing"
)

func TestHandlingAndMergesSettings(t *testing.T) {
	owner := Address{Local: "owner", Domain: "list.example"}
	list := Handling{ErrorsTo: &owner, Add: []string{"List-Id: <a>"}, Remove: []string{"DKIM-Signature"}, Data: "list", Vars: Vars{{"a", "1"}, {"b", "1"}}}
	both := list.Merge(Handling{Add: []string{"X-B: 2"}, Remove: []string{"X-*"}, Vars: Vars{{"b", "2"}}})
	want := Handling{
		ErrorsTo: &owner, Add: []string{"List-Id: <a>", "X-B: 2"}, Remove: []string{"DKIM-Signature", "X-*"}, Data: "list", Vars: Vars{{"a", "1"}, {"b", "2"}},
	}
	if !reflect.DeepEqual(both, want) {
		t.Errorf("Merge() = %+v, want %+v", both, want)
	}
	if len(list.Add) != 1 {
		t.Errorf("Merge() modified its receiver: %+v", list)
	}
	nobody := list.Merge(Handling{ErrorsTo: &Address{}, Data: "new"})
	if !nobody.ErrorsTo.IsNull() || nobody.Data != "new" {
		t.Errorf("Merge() = %+v, want the later Errors and Data", nobody)
	}
}

func TestHandlingKeys(t *testing.T) {
	a, same, other := Address{Local: "a"}, Address{Local: "a"}, Address{Local: "b"}
	keys := map[string]int{}
	for i, h := range []Handling{
		{}, {ErrorsTo: &a}, {ErrorsTo: &other}, {ErrorsTo: &Address{}}, {Add: []string{"X: 1"}}, {Remove: []string{"X: 1"}},
		{Add: []string{"X: 1", "Y: 2"}}, {Data: "X: 1"},
		{Vars: Vars{{"X: 1", ""}}}, {Vars: Vars{{"X", "1"}}}, {Vars: Vars{{"X", "1"}, {"Y", "2"}}}, {Vars: Vars{{"X", ""}}},
	} {
		if j, ok := keys[h.Key()]; ok {
			t.Errorf("%d and %d have the same key", i, j)
		}
		keys[h.Key()] = i
	}
	if (Handling{ErrorsTo: &a}).Key() != (Handling{ErrorsTo: &same}).Key() {
		t.Error("equal settings have different keys")
	}
	if (Handling{}).Key() != "" || !(Handling{}).IsZero() {
		t.Error("the zero Handling must have an empty Key() and be IsZero()")
	}
}

func TestReturnPath(t *testing.T) {
	sender, owner := Address{Local: "s", Domain: "x"}, Address{Local: "owner", Domain: "x"}
	for _, test := range []struct {
		h            Handling
		sender, want Address
	}{
		{Handling{}, sender, sender},
		{Handling{ErrorsTo: &owner}, sender, owner},
		{Handling{ErrorsTo: &Address{}}, sender, Address{}},
		{Handling{ErrorsTo: &owner}, Address{}, Address{}},
	} {
		if got := test.h.ReturnPath(test.sender); got != test.want {
			t.Errorf("%+v: ReturnPath(%v) = %v, want %v", test.h, test.sender, got, test.want)
		}
	}
}
