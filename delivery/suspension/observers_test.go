package suspension

import (
	"testing"
	"time"
)

func TestPauseAppliesToOthersOnlyOnceConfirmed(t *testing.T) {
	now := time.Now()
	for _, x := range []struct {
		observers []string
		paused    bool
	}{
		{[]string{"n1"}, false},
		{[]string{"n3"}, true},
		{[]string{"n1", "n2"}, true},
		{[]string{""}, true}, // an account or a shared address
	} {
		var notes []Entry
		for _, node := range x.observers {
			l := Throttle{Site: "mx.example", Reply: "421 4.7.28", Suspend: true, Node: node}
			notes = append(notes, Entry{Key: l.Key(), Value: l.Value(), Until: now.Add(time.Minute)})
		}
		list := List{node: "n3"}
		list.Set(notes)
		if paused := list.SiteSuspensionKey("mx.example", nil, now) != ""; paused != x.paused {
			t.Errorf("after replies to %q, n3 is paused: %t", x.observers, paused)
		}
	}
}
