package event

import (
	"testing"

	"quorumta/mail"
)

// TestLateKindsOfErrors: what is recorded with one is read again, and while
// members are there that do not know it, it is recorded in their words.
func TestLateKindsOfErrors(t *testing.T) {
	old := map[ErrorKind]ErrorKind{
		ErrorRefused: ErrorConnect, ErrorConnectTimeout: ErrorConnect, ErrorAuth: ErrorGreeting,
		ErrorTLSRequired: ErrorTLS, ErrorQuota: ErrorRecipient,
	}
	for kind := ErrorNone; kind <= NewestError; kind++ {
		group := Group{ID: "0123456789abcdefghjk", Events: []Event{
			&Deferred{Recipients: []uint32{1}, Error: kind}, &Failed{Recipients: []uint32{2}, Error: kind}, &Expired{Recipients: []uint32{3}, Error: kind},
		}}
		for level := 1; level <= Newest; level++ {
			want := kind
			if late, ok := old[kind]; ok && level < 3 {
				want = late
			}
			entry, err := Decode(Encode(Entry{Term: 1, Groups: []Group{AtLevel(level, group)}}))
			if err != nil {
				t.Errorf("kind %d: %v", kind, err)
				continue
			}
			events := entry.Groups[0].Events
			if got := [...]ErrorKind{events[0].(*Deferred).Error, events[1].(*Failed).Error, events[2].(*Expired).Error}; got != [...]ErrorKind{want, want, want} {
				t.Errorf("kind %d at level %d is %v", kind, level, got)
			}
		}
		if group.Events[0].(*Deferred).Error != kind {
			t.Error("the group itself has changed")
		}
	}
}

// TestReleasedAtOlderLevels: the relay's own releases are recorded at each level.
func TestReleasedAtOlderLevels(t *testing.T) {
	own := &Released{By: "a", Own: true}
	for level := 1; level <= Newest; level++ {
		if LevelOf(own) > level {
			t.Errorf("it cannot be recorded at level %d", level)
		}
		e := AtLevel(level, Group{Events: []Event{own}}).Events[0].(*Released)
		if e.By != "a" || e.Own != (level >= 7) {
			t.Errorf("level %d: %+v", level, e)
		}
	}
	if level := LevelOf(&Released{Recipients: []uint32{1}}); level != 7 {
		t.Errorf("one recipient is released at level %d", level)
	}
}

// TestRemovedAtOlderLevels: what was told 451 is removed at each level, and where keys are
// known it says so.
func TestRemovedAtOlderLevels(t *testing.T) {
	recalled := &Removed{By: "a", Why: "b", Recalled: true}
	for level := 1; level <= Newest; level++ {
		e := AtLevel(level, Group{Events: []Event{recalled}}).Events[0].(*Removed)
		if LevelOf(recalled) > level || e.By != "a" || e.Why != "b" || e.Recalled != (level >= 7) {
			t.Errorf("level %d: %+v", level, e)
		}
	}
	if level := LevelOf(&Accepted{Key: Key{1}}); level != 7 {
		t.Errorf("a message is known again from level %d on", level)
	}
}

// TestDoubtedAtOlderLevels: members that do not know of doubts without an attempt get one that
// they refuse.
func TestDoubtedAtOlderLevels(t *testing.T) {
	recalled := &Doubted{Recalled: true}
	for level := 1; level <= Newest; level++ {
		e := AtLevel(level, Group{Events: []Event{recalled}}).Events[0].(*Doubted)
		if LevelOf(recalled) > level || e.Number != 0 || e.Recalled != (level >= 7) {
			t.Errorf("level %d: %+v", level, e)
		}
	}
}

// TestDataOfOlderLevels: while members are there that know no marks in what routers say,
// it is recorded without them, for one of those may deliver.
func TestDataOfOlderLevels(t *testing.T) {
	marked := "team a" + string(mail.Marks+' ') + "b" + string(mail.Marks+',') + "c"
	group := Group{ID: "0123456789abcdefghjk", Events: []Event{&Expanded{
		Recipient: 1, Router: "lists", Into: []Child{{Item: "|x"}}, Handling: mail.Handling{Data: marked, Vars: mail.Vars{{Name: "a", Text: "b"}}},
	}}}
	for level := 1; level <= Newest; level++ {
		want := "team a b,c"
		if level >= 7 {
			want = marked
		}
		entry, err := Decode(Encode(Entry{Term: 1, Groups: []Group{AtLevel(level, group)}}))
		if err != nil {
			t.Fatal(err)
		}
		e := entry.Groups[0].Events[0].(*Expanded)
		if vars := len(e.Handling.Vars); (vars == 1) != (level >= 7) {
			t.Errorf("level %d: %d variables", level, vars)
		}
		if e.Handling.Data != want || e.Router != "lists" || len(e.Into) != 1 {
			t.Errorf("level %d: %q, not %q", level, e.Handling.Data, want)
		}
	}
	if group.Events[0].(*Expanded).Handling.Data != marked {
		t.Error("the group itself has changed")
	}
}

// TestLevelEight: what members of level 7 would stop at is not proposed beside them.
func TestLevelEight(t *testing.T) {
	for _, e := range []Event{&Accepted{JournalReport: "0123456789abcdefghjk"}, &Accepted{Journal: true}, &BounceReceived{}, &ComplaintReceived{}} {
		if level := LevelOf(e); level != 8 {
			t.Errorf("%+v is of level %d", e, level)
		}
	}
}

// TestLevelNine: what members of level 8 would stop at is not proposed beside them.
func TestLevelNine(t *testing.T) {
	for _, e := range []Event{&Accepted{Keep: true}, &Accepted{Inputs: "size=1"}, &Accepted{Resent: Resent{By: "lena"}, Journal: true}, &Discarded{}} {
		if level := LevelOf(e); level != 9 {
			t.Errorf("%+v is of level %d", e, level)
		}
	}
}
