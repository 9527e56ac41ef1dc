package event

import (
	"encoding/hex"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"quorumta/internal/formatversion"
	"quorumta/mail"
)

// Newer error kinds round-trip, and are mapped to older kinds at older format versions.
func TestNewErrorKindsAreDowngraded(t *testing.T) {
	old := map[ErrorKind]ErrorKind{
		ErrorRefused: ErrorConnect, ErrorConnectTimeout: ErrorConnect, ErrorAuth: ErrorGreeting,
		ErrorTLSRequired: ErrorTLS, ErrorQuota: ErrorRecipient,
	}
	for kind := ErrorNone; kind <= NewestError; kind++ {
		group := Group{ID: "0123456789abcdefghjk", Events: []Event{
			&Deferred{Recipients: []uint32{1}, Error: kind}, &Failed{Recipients: []uint32{2}, Error: kind}, &Expired{Recipients: []uint32{3}, Error: kind},
		}}
		for level := 1; level <= formatversion.Newest; level++ {
			want := kind
			if late, ok := old[kind]; ok && level < 3 {
				want = late
			}
			entry, err := Decode(Encode(Entry{Term: 1, Groups: []Group{Downgrade(level, group)}}))
			if err != nil {
				t.Errorf("Decode() with error kind %d: %v", kind, err)
				continue
			}
			events := entry.Groups[0].Events
			if got := [...]ErrorKind{events[0].(*Deferred).Error, events[1].(*Failed).Error, events[2].(*Expired).Error}; got != [...]ErrorKind{want, want, want} {
				t.Errorf("error kind %d at format version %d = %v, want %v", kind, level, got, want)
			}
		}
		if group.Events[0].(*Deferred).Error != kind {
			t.Error("Downgrade() modified its argument")
		}
	}
}

// The relay's own releases can be recorded at every format version.
func TestReleasedAtOlderLevels(t *testing.T) {
	own := &Released{By: "a", KeepRecipientHolds: true}
	for level := 1; level <= formatversion.Newest; level++ {
		if RequiredVersion(own) > level {
			t.Errorf("RequiredVersion(Released) is above format version %d", level)
		}
		e := Downgrade(level, Group{Events: []Event{own}}).Events[0].(*Released)
		if e.By != "a" || e.KeepRecipientHolds != (level >= 7) {
			t.Errorf("Downgrade(%d) = %+v, want Own only from version 7", level, e)
		}
	}
	if level := RequiredVersion(&Released{Recipients: []uint32{1}}); level != 7 {
		t.Errorf("RequiredVersion(Released with recipients) = %d, want 7", level)
	}
}

// A message that got 451 can be removed at every format version, and is marked as recalled from version 7.
func TestRemovedAtOlderLevels(t *testing.T) {
	recalled := &Removed{By: "a", Reason: "b", Withdrawn: true}
	for level := 1; level <= formatversion.Newest; level++ {
		e := Downgrade(level, Group{Events: []Event{recalled}}).Events[0].(*Removed)
		if RequiredVersion(recalled) > level || e.By != "a" || e.Reason != "b" || e.Withdrawn != (level >= 7) {
			t.Errorf("Downgrade(%d) = %+v, want Recalled only from version 7", level, e)
		}
	}
	if level := RequiredVersion(&Accepted{DedupKey: DedupKey{1}}); level != 7 {
		t.Errorf("RequiredVersion(Accepted with a key) = %d, want 7", level)
	}
}

// Members that do not support InDoubt without an attempt get a form that they reject.
func TestDoubtedAtOlderLevels(t *testing.T) {
	recalled := &InDoubt{Withdrawn: true}
	for level := 1; level <= formatversion.Newest; level++ {
		e := Downgrade(level, Group{Events: []Event{recalled}}).Events[0].(*InDoubt)
		if RequiredVersion(recalled) > level || e.Number != 0 || e.Withdrawn != (level >= 7) {
			t.Errorf("Downgrade(%d) = %+v, want number 0, and Recalled only from version 7", level, e)
		}
	}
}

// Router data is recorded without taint markers while an older member, which might deliver the message, does
// not support them.
func TestTaintMarkersAreStrippedForOlderVersions(t *testing.T) {
	marked := "team a" + string(mail.TaintBase+' ') + "b" + string(mail.TaintBase+',') + "c"
	group := Group{ID: "0123456789abcdefghjk", Events: []Event{&Expanded{
		Recipient: 1, Router: "lists", Children: []Child{{Item: "|x"}}, Handling: mail.Handling{Data: marked, Vars: mail.Vars{{Name: "a", Text: "b"}}},
	}}}
	for level := 1; level <= formatversion.Newest; level++ {
		want := "team a b,c"
		if level >= 7 {
			want = marked
		}
		entry, err := Decode(Encode(Entry{Term: 1, Groups: []Group{Downgrade(level, group)}}))
		if err != nil {
			t.Fatal(err)
		}
		e := entry.Groups[0].Events[0].(*Expanded)
		if vars := len(e.Handling.Vars); (vars == 1) != (level >= 7) {
			t.Errorf("format version %d: got %d variables, want 1 from version 7 and otherwise 0", level, vars)
		}
		if e.Handling.Data != want || e.Router != "lists" || len(e.Children) != 1 {
			t.Errorf("format version %d: Data = %q, want %q", level, e.Handling.Data, want)
		}
	}
	if group.Events[0].(*Expanded).Handling.Data != marked {
		t.Error("Downgrade() modified its argument")
	}
}

// Events that version 7 members cannot apply require format version 8.
func TestEventsRequiringFormatVersion8(t *testing.T) {
	for _, e := range []Event{&Accepted{JournalReport: "0123456789abcdefghjk"}, &Accepted{Journal: true}, &BounceReceived{}, &ComplaintReceived{}} {
		if level := RequiredVersion(e); level != 8 {
			t.Errorf("RequiredVersion(%+v) = %d, want 8", e, level)
		}
	}
}

// Events that version 8 members cannot apply require format version 9.
func TestEventsRequiringFormatVersion9(t *testing.T) {
	for _, e := range []Event{&Accepted{RetainContent: true}, &Accepted{Inputs: "size=1"}, &Accepted{Resent: ResendOrigin{By: "lena"}, Journal: true}, &Discarded{}} {
		if level := RequiredVersion(e); level != 9 {
			t.Errorf("RequiredVersion(%+v) = %d, want 9", e, level)
		}
	}
}

// A delivery can be recorded at every format version, and names its signatures from version 11.
func TestDeliveredAtOlderLevels(t *testing.T) {
	signed := &Delivered{Recipients: []uint32{1}, Attempt: Attempt{Host: "mx"}, DKIM: "s._domainkey.x.example"}
	group := Group{Events: []Event{signed, signed}}
	for level := 1; level <= formatversion.Newest; level++ {
		for _, ev := range Downgrade(level, group).Events {
			if e := ev.(*Delivered); RequiredVersion(signed) > level || len(e.Recipients) != 1 || e.Attempt.Host != "mx" || (e.DKIM != "") != (level >= 11) {
				t.Errorf("Downgrade(%d) = %+v, want DKIM only from version 11", level, e)
			}
		}
		if group.Events[0] != signed || group.Events[1] != signed || signed.DKIM == "" {
			t.Fatal("Downgrade() modified its argument")
		}
	}
}

// Until the upgrade to format version 11 is finished, events are written exactly as version 10 wrote them.
func TestVersion11FieldsAreRemoved(t *testing.T) {
	for _, k := range []Kind{KindAccepted, KindDelivered, KindEntrySet} {
		text, err := os.ReadFile("testdata/older/" + k.String() + "_10.hex")
		if err != nil {
			t.Fatal(err)
		}
		e := full(k)
		if !reflect.DeepEqual(Downgrade(formatversion.Applications, e.Groups[0]), Downgrade(formatversion.DeadLetters, full(k).Groups[0])) {
			t.Errorf("Downgrade(11) changes %s", k)
		}
		downgraded := Downgrade(formatversion.Applications-1, e.Groups[0])
		if a, ok := downgraded.Events[0].(*Accepted); ok {
			a.Encryption = Encryption{} // it cannot be removed, so RequiredVersion keeps such an event out of the log
			a.Sandbox = Sandbox{}
		}
		if n, ok := downgraded.Events[0].(*EntrySet); ok {
			if RequiredVersion(n) != 12 { // its condition cannot be removed either
				t.Errorf("RequiredVersion() of a rewrite = %d, want 12", RequiredVersion(n))
			}
			n.Replaces = ""
			n.OriginalTime = time.Time{}
		}
		old := Encode(Entry{Term: e.Term, Groups: []Group{downgraded}})
		if got, want := hex.EncodeToString(old), strings.TrimSpace(string(text)); got != want {
			t.Errorf("%s at format version 10:\n got %s\nwant %s", k, got, want)
		}
		if !reflect.DeepEqual(e, full(k)) {
			t.Errorf("Downgrade() modified %s", k)
		}
	}
}

// Until the upgrade to format version 12 is finished, failures and removals are written as version 11 wrote them.
func TestVersion12FieldsAreRemoved(t *testing.T) {
	for _, k := range []Kind{KindFailed, KindExpired, KindBounced, KindRemoved} {
		text, err := os.ReadFile("testdata/older/" + k.String() + "_11.hex")
		if err != nil {
			t.Fatal(err)
		}
		e := full(k)
		withoutRestriction(e)
		before := Encode(e)
		old := Encode(Entry{Term: e.Term, Groups: []Group{Downgrade(formatversion.DeadLetters-1, e.Groups[0])}})
		if got, want := hex.EncodeToString(old), strings.TrimSpace(string(text)); got != want {
			t.Errorf("%s at format version 11:\n got %s\nwant %s", k, got, want)
		}
		if !reflect.DeepEqual(Encode(e), before) {
			t.Errorf("Downgrade() modified %s", k)
		}
	}
}

// Until the upgrade to format version 13 is finished, events are written exactly as version 12 wrote them.
func TestVersion13FieldsAreRemoved(t *testing.T) {
	for _, k := range []Kind{KindAccepted, KindFailed, KindExpired, KindBounced} {
		text, err := os.ReadFile("testdata/older/" + k.String() + "_12.hex")
		if err != nil {
			t.Fatal(err)
		}
		e := full(k)
		if !reflect.DeepEqual(Downgrade(formatversion.Newest, e.Groups[0]), full(k).Groups[0]) {
			t.Errorf("Downgrade() removed a field of %s at the newest format version", k)
		}
		withoutRestriction(e)
		before := Encode(e)
		old := Encode(Entry{Term: e.Term, Groups: []Group{Downgrade(12, e.Groups[0])}})
		if got, want := hex.EncodeToString(old), strings.TrimSpace(string(text)); got != want {
			t.Errorf("%s at format version 12:\n got %s\nwant %s", k, got, want)
		}
		if !reflect.DeepEqual(Encode(e), before) {
			t.Errorf("Downgrade() modified %s", k)
		}
	}
	if got := RequiredVersion(&Discarded{Failed: true}); got != 13 {
		t.Errorf("RequiredVersion() of discarding failed mail = %d, want 13", got)
	}
}

// withoutRestriction makes a bounce apply to the whole message, and removes a sandbox. Events with such restrictions are
// refused, not downgraded.
func withoutRestriction(e Entry) {
	if b, ok := e.Groups[0].Events[0].(*Bounced); ok {
		b.Recipients = nil
	}
	if a, ok := e.Groups[0].Events[0].(*Accepted); ok {
		a.Sandbox = Sandbox{}
	}
}

// An older member stops at any field of version 14, so each is either removed or refused.
func TestVersion14FieldsAreRemovedOrRefused(t *testing.T) {
	for _, k := range []Kind{KindAccepted, KindDelivered, KindEdited, KindExpanded, KindResumed} {
		e := full(k)
		withoutRestriction(e)
		g := e.Groups[0]
		before := Encode(e)
		text, err := os.ReadFile("testdata/older/" + k.String() + "_13.hex")
		if err != nil {
			t.Fatal(err)
		}
		got := hex.EncodeToString(Encode(Entry{Term: 300, Groups: []Group{Downgrade(13, g)}}))
		if got != strings.TrimSpace(string(text)) {
			t.Errorf("Downgrade(13, %v) differs from the encoding of version 13", k)
		}
		if !reflect.DeepEqual(Encode(e), before) {
			t.Errorf("Downgrade(13, %v) has modified its argument", k)
		}
	}
	one := []uint32{0}
	for _, e := range []Event{
		&Held{Recipients: one}, &Retried{Recipients: one}, &Rerouted{Recipients: one}, &Bounced{Recipients: one},
		&Dismissed{Recipients: one}, &Released{Recipients: one, Exempt: true}, &Returned{Late: true},
	} {
		if level := RequiredVersion(e); level != formatversion.RecipientActions {
			t.Errorf("RequiredVersion(%+v) = %d, want %d", e, level, formatversion.RecipientActions)
		}
	}
	release := Group{Events: []Event{&Released{By: "ann", KeepRecipientHolds: true, Reason: "checked"}}}
	if got := Downgrade(13, release).Events[0]; !reflect.DeepEqual(got, &Released{By: "ann", KeepRecipientHolds: true}) {
		t.Errorf("Downgrade(13) = %+v, want a release without its reason", got)
	}
	dismissal := Group{Events: []Event{&Dismissed{By: "ann", Recorded: true, Reason: "spam"}}}
	if got := Downgrade(13, dismissal).Events[0]; !reflect.DeepEqual(got, &Dismissed{By: "ann"}) {
		t.Errorf("Downgrade(13) = %+v, want a dismissal without its record", got)
	}
}
