package mail

import (
	"reflect"
	"testing"
)

func TestVars(t *testing.T) {
	var none Vars
	folder := none.With("folder", "junk")
	both := folder.With("account", "a").With("zone", "")
	want := Vars{{"account", "a"}, {"folder", "junk"}, {"zone", ""}}
	if !reflect.DeepEqual(both, want) || len(folder) != 1 || none != nil {
		t.Fatalf("With() = %v, want %v; earlier values %v and %v must be unchanged", both, want, folder, none)
	}
	later := both.Merge(Vars{{"folder", "spam"}, {"new", "1"}})
	if got := [...]string{
		later.Get("folder"), later.Get("new"), later.Get("account"), later.Get("none"), none.Get("folder"),
	}; got != [...]string{"spam", "1", "a", "", ""} {
		t.Errorf("values after Merge() = %q, want spam, 1, a and two empty ones", got)
	}
	if both.Get("folder") != "junk" || len(both) != 3 {
		t.Errorf("Merge() modified its receiver: %v", both)
	}
	if got := both.Merge(nil); !reflect.DeepEqual(got, both) || !reflect.DeepEqual(none.Merge(both), both) {
		t.Error("Merge() with an empty list changed the variables")
	}
}
